// SPDX-License-Identifier: Apache-2.0
// A store's errors name its hosts, paths, users and objects, which a tenant must not see. Operators find them in the node's warnings.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'

export const ASK_OPERATOR = 'an operator of the cluster can see why'

/** The error of a read from an archive, as a reader of the tenant gets it. */
export function readErrorFor(tenant: TenantId, error: unknown): unknown {
  if (tenant === DEFAULT_TENANT || !isPlatformError(error)) return error
  const problem = error.code === ERROR_CODES.dataDamaged ? 'are missing or corrupt' : 'cannot be read now'
  return new PlatformError(error.code, `archived messages ${problem}; ${ASK_OPERATOR}`, { detail: error.detail })
}
