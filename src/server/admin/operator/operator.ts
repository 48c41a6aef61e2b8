// SPDX-License-Identifier: Apache-2.0
// Who may use the admin API, as the cluster stores it. These are not the users of MQTT: neither table says anything about the other.
import { z } from 'zod'
import { KEY_ROLES, ROLES } from '#contract/http/route'

const OPERATOR = z.object({
  role: z.enum(ROLES),
  /** As base/password writes it. */
  password: z.string(),
  /** Drawn anew with each password: tokens of an earlier one end with it. */
  revision: z.string(),
  createdMs: z.number(),
})

const API_KEY = z.object({
  role: z.enum(KEY_ROLES),
  /** SHA-256 of the secret, in hex. The secret is random, so a slow hash would add nothing. */
  secretHash: z.string(),
  description: z.string(),
  createdMs: z.number(),
  /** 0 for never. */
  expiresMs: z.number(),
})

export type Operator = z.infer<typeof OPERATOR>
export type ApiKey = z.infer<typeof API_KEY>

export const readOperator = (value: unknown): Operator | undefined => OPERATOR.safeParse(value).data
export const readApiKey = (value: unknown): ApiKey | undefined => API_KEY.safeParse(value).data
