// SPDX-License-Identifier: Apache-2.0
// Stores the login in session storage, so it survives a reload but not closing the tab.
import type { Login } from './admin-api.ts'

const KEY = 'robustmq-login'
const TENANT_KEY = 'robustmq-tenant'

export function readLogin(): Login | undefined {
  const text = sessionStorage.getItem(KEY)
  return text === null ? undefined : (JSON.parse(text) as Login)
}

export function storeLogin(login: Login | undefined): void {
  if (login === undefined) sessionStorage.removeItem(KEY)
  else sessionStorage.setItem(KEY, JSON.stringify(login))
}

/** The tenant that an operator of the cluster has selected. */
export const readSelectedTenant = (): string | undefined => sessionStorage.getItem(TENANT_KEY) ?? undefined

export function storeSelectedTenant(tenant: string | undefined): void {
  if (tenant === undefined) sessionStorage.removeItem(TENANT_KEY)
  else sessionStorage.setItem(TENANT_KEY, tenant)
}
