// SPDX-License-Identifier: Apache-2.0
// Finds the ACLs that an earlier release has stored with only allow rules. Without an explicit security.acl_default they restricted nobody
// there, and deny by default here (D-3901).
import { hasOnlyAllowRules } from '#base/config/check/security-check'
import { parseJsonObject } from '#base/text/json'
import type { StoredValues } from '#contract/change/file-edit'
import { DEFAULT_TENANT, DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import { RULES_TABLE, readStoredRule } from '../security/managed-security.ts'
import { PERMISSIONS_ORDER } from '../security/permission-record.ts'
import { readStoredTenants } from '../tenant/tenant-table.ts'

const REMEDY = 'whatever they do not allow will be denied; set security.acl_default = "deny" to accept that, or "allow" to restrict nobody'

/** One message for each tenant. `configured` are the rules of the configuration, which belong to `default`. */
export async function undecidedAcls(
  configured: readonly { readonly permission: string }[],
  stored: StoredValues,
): Promise<readonly string[]> {
  const messages: string[] = []
  for (const { id, name } of [{ id: DEFAULT_TENANT, name: DEFAULT_TENANT_NAME }, ...(await readStoredTenants(stored)).values()]) {
    const entries = Array.from((await stored(`table/${RULES_TABLE}/`, id)).values(), (value) => parseJsonObject(value)?.['entry'] ?? {})
    const rules = entries.flatMap((entry) => readStoredRule(entry) ?? [])
    const own = rules.map(({ table }) => ({ permission: String(table['permission']) }))
    const overridingCount = rules.filter(({ order }) => order < PERMISSIONS_ORDER).length
    if (hasOnlyAllowRules(id === DEFAULT_TENANT ? [...own, ...configured] : own, overridingCount))
      messages.push(`the tenant '${name}' has only allow rules: ${REMEDY}`)
  }
  return messages
}
