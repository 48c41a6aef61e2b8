// SPDX-License-Identifier: Apache-2.0
// The logins by single sign-on. A token is valid only while its row exists, so deleting the row revokes it on every node.
import { z } from 'zod'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { qualifiedName } from '#base/tenant-name'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { ROLES } from '#contract/http/route'
import { callerNameOf } from './identity.ts'

const SESSION = z.object({
  issuer: z.string(),
  subject: z.string(),
  name: z.string(),
  /** Stored, so that a node needs neither the issuer nor [admin.oidc] to accept the token. */
  role: z.enum(ROLES),
  /** Absent for an operator of the cluster. */
  tenantId: z.number().optional(),
  address: z.string(),
  createdMs: z.number(),
  expiresMs: z.number(),
})

export type SsoSession = z.infer<typeof SESSION>
type Row = readonly [id: string, session: SsoSession]

const ID_BYTES = 12
export const SESSIONS_MAX = 10_000
/** A further login ends the person's oldest session, so that nobody can fill the table alone. */
export const SESSIONS_PER_SUBJECT_MAX = 20
/** Each login deletes up to this many expired rows. */
const SWEEP_MAX = 32

export class SsoSessions {
  readonly #table: ClusterTable<SsoSession>
  readonly #ports: Pick<Ports, 'clock' | 'random'>
  readonly #tenants: Pick<TenantDirectory, 'numbered'>

  constructor(ports: Pick<Ports, 'clock' | 'random'>, tables: Pick<ClusterTables, 'table'>, tenants: Pick<TenantDirectory, 'numbered'>) {
    this.#tenants = tenants
    this.#ports = ports
    this.#table = tables.table('sso-sessions', (value) => SESSION.safeParse(value).data)
  }

  /** Resolves when the table is loaded. */
  watch(changed: () => void): Promise<void> {
    return this.#table.watch(changed)
  }

  find(id: string): SsoSession | undefined {
    return this.#table.entries.get(id)
  }

  /** Resolves when `find` knows the session, if another node has opened it. */
  refresh(id: string): Promise<void> {
    return this.#table.refresh(id)
  }

  /** The sessions that have not expired, oldest first. */
  list(): readonly Row[] {
    const nowMs = this.#ports.clock.realtime()
    return [...this.#table.entries].filter(([, { expiresMs }]) => expiresMs > nowMs).sort(([, a], [, b]) => a.createdMs - b.createdMs)
  }

  /** The person's name as the audit log has it: 'acme+ann' for an operator of a tenant. */
  nameOf({ name, tenantId }: Pick<SsoSession, 'name' | 'tenantId'>): string {
    const tenant = tenantId === undefined ? undefined : this.#tenants.numbered(tenantId)
    return tenant === undefined ? name : qualifiedName(tenant.name, name)
  }

  /** Returns the id of the new session. Rejects with quotaExceeded if the table is full. */
  async open(session: SsoSession): Promise<string> {
    const current = this.list()
    const own = current.filter(([, { issuer, subject }]) => issuer === session.issuer && subject === session.subject)
    const displaced = own.slice(0, Math.max(0, own.length + 1 - SESSIONS_PER_SUBJECT_MAX))
    if (current.length - displaced.length >= SESSIONS_MAX)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        `the cluster has ${SESSIONS_MAX} SSO sessions: delete some, or wait until they expire`,
      )
    const id = this.#ports.random.bytes(ID_BYTES).toString('hex')
    await this.#table.put(id, session)
    const expired = [...this.#table.entries].filter(([, { expiresMs }]) => expiresMs <= session.createdMs).slice(0, SWEEP_MAX)
    await this.#remove([...displaced, ...expired]).catch(ignoreFailure)
    return id
  }

  /** Ends the session with this id, or all sessions with this name or subject. Returns how many there were. */
  async revoke(selector: string): Promise<number> {
    await this.refresh(selector)
    const rows = this.list().filter(([id, session]) => {
      const names = [session.name, this.nameOf(session)]
      return [id, session.subject, ...names, ...names.map(callerNameOf)].includes(selector)
    })
    await this.#remove(rows)
    return rows.length
  }

  async #remove(rows: readonly Row[]): Promise<void> {
    await Promise.all(rows.map(([id]) => this.#table.remove(id)))
  }
}
