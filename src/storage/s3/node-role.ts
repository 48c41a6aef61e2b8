// SPDX-License-Identifier: Apache-2.0
// Temporary S3 credentials from the IAM role of the node's instance or container.
import { withTimeout } from '#base/async/deadline'
import { isPlatformError, messageOf } from '#base/error'
import type { TemporaryKey } from '#base/port/backends'
import type { RoleSource } from '#base/s3-credentials'
import { type BackendDeps, misconfigured, unreachable } from '../backend.ts'

export interface NodeRole {
  readonly region: string
  readonly source: RoleSource
}

/** The providers' own timeouts do not cover a response that breaks off, and every request of the bucket would wait for it. */
const TIMEOUT_MS = 10_000

export async function keyOfNodeRole(
  { backends, clock }: Pick<BackendDeps, 'backends' | 'clock'>,
  { source }: NodeRole,
): Promise<TemporaryKey> {
  try {
    return await withTimeout(clock, TIMEOUT_MS, backends.nodeRole(source), () => new Error(`no answer within ${TIMEOUT_MS} ms`))
  } catch (error) {
    throw (isPlatformError(error) ? misconfigured : unreachable)(`node_role = "${source}" gives no credentials: ${messageOf(error)}`)
  }
}
