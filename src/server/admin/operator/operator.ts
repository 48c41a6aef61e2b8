// SPDX-License-Identifier: Apache-2.0
// Stored records of operators and API keys. They are independent of the users that MQTT and Kafka clients log in as.
import * as z from 'zod'
import { KEY_ROLES, ROLES } from '#contract/http/route'

const OPERATOR = z.object({
  role: z.enum(ROLES),
  /** The password hash, in the format of base/password. */
  password: z.string(),
  /** Regenerated on each password change, which invalidates earlier tokens. */
  revision: z.string(),
  createdMs: z.number(),
})

const API_KEY = z.object({
  role: z.enum(KEY_ROLES),
  /** SHA-256 of the secret, in hex. The secret is random, so a slow hash would add nothing. */
  secretHash: z.string(),
  description: z.string(),
  createdMs: z.number(),
  /** 0 if the key never expires. */
  expiresMs: z.number(),
})

export type Operator = z.infer<typeof OPERATOR>
export type ApiKey = z.infer<typeof API_KEY>

export const readOperator = (value: unknown): Operator | undefined => OPERATOR.safeParse(value).data
export const readApiKey = (value: unknown): ApiKey | undefined => API_KEY.safeParse(value).data
