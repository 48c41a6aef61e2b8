// SPDX-License-Identifier: Apache-2.0
// Validates [admin.oidc] as a whole.
import type { Conflict } from '../config-error.ts'
import type { Config } from '../schema.ts'

export function checkOidc({ admin: { oidc } }: Config): readonly Conflict[] {
  const { issuer, clientId, publicUrl, audience, roles } = oidc
  if (issuer === '') {
    const isStarted = clientId !== '' || publicUrl !== '' || audience !== '' || roles.length > 0
    return isStarted ? [{ path: 'admin.oidc.issuer', expected: 'the URL of the issuer, because other keys of [admin.oidc] are set' }] : []
  }
  const required = [
    [clientId, 'client_id', 'the id of the client that is registered at the issuer'],
    [publicUrl, 'public_url', 'the URL at which browsers reach the console'],
    [roles, 'roles', 'at least one { group = "…", role = "…" }, or nobody could log in'],
  ] as const
  return required.flatMap(([value, key, expected]) => (value.length === 0 ? [{ path: `admin.oidc.${key}`, expected }] : []))
}
