// SPDX-License-Identifier: Apache-2.0
// Validates [admin.oidc] as a whole.
import type { Conflict } from '../config-error.ts'
import type { Config } from '../schema.ts'

export function checkOidc({ admin: { oidc } }: Config): readonly Conflict[] {
  const { issuer, clientId, publicUrl, audience, roles, deviceClientId, deviceClientSecret, acceptIdTokens } = oidc
  if (issuer === '') {
    const isStarted = acceptIdTokens || [clientId, deviceClientId, publicUrl, audience, roles].some(({ length }) => length > 0)
    return isStarted ? [{ path: 'admin.oidc.issuer', expected: 'the URL of the issuer, because other keys of [admin.oidc] are set' }] : []
  }
  const problems = [
    [clientId === '', 'client_id', 'the id of the client that is registered at the issuer'],
    [publicUrl === '', 'public_url', 'the URL at which browsers reach the console'],
    [roles.length === 0, 'roles', 'at least one { group = "…", role = "…" }, or nobody could log in'],
    [deviceClientSecret !== '' && deviceClientId === '', 'device_client_id', 'the client that device_client_secret belongs to'],
    [
      acceptIdTokens && ['', clientId, deviceClientId].includes(audience),
      'audience',
      'an audience other than client_id and device_client_id, because accept_id_tokens is set',
    ],
  ] as const
  return problems.flatMap(([applies, key, expected]) => (applies ? [{ path: `admin.oidc.${key}`, expected }] : []))
}
