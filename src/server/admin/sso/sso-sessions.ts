// SPDX-License-Identifier: Apache-2.0
// The logins by single sign-on. A token is valid only while its row exists, so deleting the row revokes it on every node.
import * as z from 'zod'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { qualifiedName } from '#base/tenant-name'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { type Caller, type CredentialUse, ROLES } from '#contract/http/route'
import { callerNameOf, covers, type Grant, grantsOf, type RoleMappings, ssoCaller } from './grants.ts'

const SESSION = z.object({
  issuer: z.string(),
  subject: z.string(),
  name: z.string(),
  /** Stored, so that a node needs neither the issuer nor [admin.oidc] to accept the token. */
  role: z.enum(ROLES),
  /** The default tenant. Absent for an operator of the cluster. */
  tenantId: z.number().optional(),
  otherTenants: z.array(z.object({ tenantId: z.number(), role: z.enum(ROLES) })).optional(),
  /** For checking the roles against changed mappings. A stored session may lack them. */
  groups: z.array(z.string()).readonly().optional(),
  /** Otherwise `groups` has only those that were mapped at the login. */
  hasAllGroups: z.boolean().optional(),
  address: z.string(),
  createdMs: z.number(),
  expiresMs: z.number(),
})

type SsoSession = z.infer<typeof SESSION>
export type NewSsoSession = Omit<SsoSession, 'hasAllGroups'> & { readonly groups: readonly string[] }
type Tenants = Pick<TenantDirectory, 'named' | 'numbered'>
type Row = readonly [id: string, session: SsoSession]

const ID_BYTES = 12
export const SESSIONS_MAX = 10_000
/** A further login ends the person's oldest session, so that nobody can fill the table alone. */
export const SESSIONS_PER_SUBJECT_MAX = 20
/** Each login deletes up to this many expired rows. */
const SWEEP_MAX = 32
const REMOVALS_AT_ONCE_MAX = 256
/** Every node holds all sessions in memory. */
const GROUPS_LENGTH_MAX = 4096

export class SsoSessions {
  readonly #table: ClusterTable<SsoSession>
  readonly #ports: Pick<Ports, 'clock' | 'random'>
  readonly #tenants: Tenants
  /** Undefined on a node without [admin.oidc]. */
  #mappings: RoleMappings | undefined
  #changed = (): void => {}

  constructor(ports: Pick<Ports, 'clock' | 'random'>, tables: Pick<ClusterTables, 'table'>, tenants: Tenants) {
    this.#tenants = tenants
    this.#ports = ports
    this.#table = tables.table('sso-sessions', (value) => SESSION.safeParse(value).data)
  }

  /** Resolves when the table is loaded. */
  watch(changed: () => void): Promise<void> {
    this.#changed = changed
    return this.#table.watch(changed)
  }

  callerOf(id: string, address: string, use: CredentialUse): Caller | undefined {
    const session = this.#table.entries.get(id)
    // A logout must reach the row even if only this node's mappings refuse it.
    if (session === undefined || (use.worksWhileSuspended !== true && this.#hasLostRole(session))) return undefined
    const grantee = { name: session.name, grants: this.grantsIn(session), defaultTenant: this.#tenantName(session.tenantId) }
    return ssoCaller(grantee, address, use, this.#tenants)
  }

  /** The session's roles, except those in deleted tenants. */
  grantsIn({ role, tenantId, otherTenants = [] }: SsoSession): readonly Grant[] {
    if (tenantId === undefined) return [{ role }]
    return [{ role, tenantId }, ...otherTenants].flatMap((stored) => {
      const tenant = this.#tenantName(stored.tenantId)
      return tenant === undefined ? [] : { role: stored.role, tenant }
    })
  }

  /**
   * Ends the sessions that may hold a role which these mappings do not give, and returns how many there were (D-2964). This node applies
   * the mappings at once, even if the rows cannot be deleted.
   */
  async enforce(mappings: RoleMappings): Promise<number> {
    const isChange = this.#mappings !== undefined && JSON.stringify(mappings) !== JSON.stringify(this.#mappings)
    this.#mappings = mappings
    if (isChange) this.#changed()
    const rows = this.list().filter(([, session]) => this.#hasLostRole(session) || (isChange && session.hasAllGroups !== true))
    await this.#remove(rows)
    return rows.length
  }

  /** Resolves when this node knows the session, if another node has opened it. */
  refresh(id: string): Promise<void> {
    return this.#table.refresh(id)
  }

  /** The sessions that have not expired, oldest first. */
  list(): readonly Row[] {
    const nowMs = this.#ports.clock.realtime()
    return [...this.#table.entries].filter(([, { expiresMs }]) => expiresMs > nowMs).sort(([, a], [, b]) => a.createdMs - b.createdMs)
  }

  /** The person's name as the audit log has it: 'acme+ann' for an operator of a tenant. */
  nameOf(session: SsoSession): string {
    const tenant = this.#tenantName(session.tenantId)
    return tenant === undefined ? session.name : qualifiedName(tenant, session.name)
  }

  /** Returns the id of the new session. Rejects with quotaExceeded if the table is full. */
  async open(session: NewSsoSession): Promise<string> {
    const current = this.list()
    const own = current.filter(([, { issuer, subject }]) => issuer === session.issuer && subject === session.subject)
    const displaced = own.slice(0, Math.max(0, own.length + 1 - SESSIONS_PER_SUBJECT_MAX))
    if (current.length - displaced.length >= SESSIONS_MAX)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        `the cluster has ${SESSIONS_MAX} SSO sessions: delete some, or wait until they expire`,
      )
    const id = this.#ports.random.bytes(ID_BYTES).toString('hex')
    await this.#table.put(id, { ...session, ...this.#groupsToStore(session.groups) })
    const expired = [...this.#table.entries].filter(([, { expiresMs }]) => expiresMs <= session.createdMs).slice(0, SWEEP_MAX)
    await this.#remove([...displaced, ...expired]).catch(ignoreFailure)
    return id
  }

  /** Ends the session with this id, or all sessions with this name or subject. Returns how many there were. */
  async revoke(selector: string): Promise<number> {
    await this.refresh(selector)
    const rows = this.list().filter(([id, session]) => {
      const names = [
        session.name,
        ...this.grantsIn(session).flatMap(({ tenant }) => (tenant === undefined ? [] : qualifiedName(tenant, session.name))),
      ]
      return [id, session.subject, ...names, ...names.map(callerNameOf)].includes(selector)
    })
    await this.#remove(rows)
    return rows.length
  }

  /** Undefined for a deleted tenant. Its name may belong to a new tenant while it is still being erased. */
  #tenantName(id: number | undefined): string | undefined {
    const tenant = id === undefined ? undefined : this.#tenants.numbered(id)
    return tenant?.state === 'deleting' ? undefined : tenant?.name
  }

  #hasLostRole(session: SsoSession): boolean {
    if (this.#mappings === undefined || session.groups === undefined) return false
    return !covers(grantsOf(this.#mappings, session.groups), this.grantsIn(session))
  }

  #groupsToStore(groups: readonly string[]): Pick<SsoSession, 'groups' | 'hasAllGroups'> {
    if (groups.join().length <= GROUPS_LENGTH_MAX) return { groups, hasAllGroups: true }
    const mapped = new Set(this.#mappings?.map(({ group }) => group))
    return { groups: groups.filter((group) => mapped.has(group)), hasAllGroups: false }
  }

  async #remove(rows: readonly Row[]): Promise<void> {
    for (let at = 0; at < rows.length; at += REMOVALS_AT_ONCE_MAX)
      await Promise.all(rows.slice(at, at + REMOVALS_AT_ONCE_MAX).map(([id]) => this.#table.remove(id)))
  }
}
