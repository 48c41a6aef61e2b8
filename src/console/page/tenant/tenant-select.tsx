// SPDX-License-Identifier: Apache-2.0
// Lets an operator choose the tenant that the pages show. It is hidden while there is no choice.
import type { AdminApi, Login } from '../../api/admin-api.ts'
import type { PageResponse, Tenant } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'

/** Further tenants are opened from the Tenants page. */
const OPTIONS_MAX = 1000

interface TenantSelectProps {
  readonly api: AdminApi
  readonly login: Login
  /** Called with undefined for `default`. */
  readonly onSelect: (tenant: string | undefined) => void
}

export function TenantSelect({ api, login, onSelect }: TenantSelectProps) {
  const isConfined = login.tenant !== undefined
  const tenants = usePolled('tenant-names', 10_000, async () =>
    isConfined ? undefined : await api.find<PageResponse<Tenant>>(`/tenants?limit=${OPTIONS_MAX}`),
  )
  const active = (login.tenants ?? tenants.value?.data.filter(({ state }) => state === 'active') ?? []).map(({ name }) => name)
  const names = [...new Set([...active, ...(api.tenant === undefined ? [] : [api.tenant])])]
  if (names.length <= (isConfined ? 1 : 0)) return null
  return (
    <label class="field tenant">
      <span>Tenant</span>
      <select aria-label="Tenant" value={api.tenant ?? ''} onChange={({ currentTarget }) => onSelect(currentTarget.value || undefined)}>
        {!isConfined && <option value="">default</option>}
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  )
}
