// SPDX-License-Identifier: Apache-2.0
// The names of tenants, and of their users as clients and operators type them: 'acme+ann'.

export const DEFAULT_TENANT_NAME = 'default'

export const TENANT_NAME = /^[a-z0-9][a-z0-9-]{0,62}$/
export const TENANT_NAME_EXPECTED = 'up to 63 lower-case letters, digits or "-", the first a letter or digit'

export const qualifiedName = (tenant: string, name: string): string => `${tenant}+${name}`

/** Undefined unless the part before the first '+' could be a tenant. The caller checks whether it is one. */
export function splitQualifiedName(qualified: string): { readonly tenant: string; readonly name: string } | undefined {
  const at = qualified.indexOf('+')
  const tenant = qualified.slice(0, Math.max(0, at))
  return TENANT_NAME.test(tenant) ? { tenant, name: qualified.slice(at + 1) } : undefined
}
