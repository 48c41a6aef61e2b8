// SPDX-License-Identifier: Apache-2.0
// Nodes with single sign-on that share their tables in memory, and whose requests to the issuer a test answers.

import assert from 'node:assert/strict'
import { loadConfig } from '#base/config/load'
import type { HttpClient, HttpOutcome } from '#base/port/http'
import type { LogFields, Logger } from '#base/port/logger'
import type { SourceClients } from '#base/port/source-client'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { Tenant } from '#contract/client/tenant-directory'
import { CryptoRandom, NodeHashing } from '#runtime'
import { OperatorAccess, SingleSignOn, TenantAccounts } from '#server'
import { CLEAR_SECRETS } from '../../../clear-secrets.ts'
import { HandClock } from '../../../hand-clock.ts'
import { NO_AUDIT } from '../../no-audit.ts'

export const ISSUER = 'https://login.example'
export const OIDC = { issuer: ISSUER, client_id: 'mq', public_url: 'https://mq.example/under/', roles: [{ group: 'ops', role: 'admin' }] }
export const METADATA = { issuer: ISSUER, authorization_endpoint: `${ISSUER}/auth`, token_endpoint: `${ISSUER}/token` }
export const HOUR_MS = 3_600_000
const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

export const load = (oidc: object) => loadConfig({ file: { name: 'test.toml', text: '', table: { admin: { oidc } } } })

export function configOf(oidc: object) {
  const outcome = load(oidc)
  return outcome.kind === 'loaded' ? outcome.config : assert.fail(JSON.stringify(outcome))
}

export type IssuerRequest = Parameters<HttpClient['send']>[0]

export const answer = (body: object, status = 200): HttpOutcome => ({
  kind: 'answered',
  status,
  contentType: 'application/json',
  body: JSON.stringify(body),
})

/** A node's view of `stored`, which it reads only when it starts, writes or refreshes. */
function laggingTable<Entry>(stored: Map<string, Entry>, state: { readonly hasQuorum: boolean }): ClusterTable<Entry> {
  const entries = new Map(stored)
  const put = async (name: string, entry: Entry): Promise<void> => {
    for (const map of [stored, entries]) map.set(name, entry)
  }
  return {
    entries,
    put,
    add: (name, entry) => put(name, entry).then(() => true),
    remove: async (name) => {
      if (!state.hasQuorum) throw new Error('no quorum')
      return entries.delete(name) && stored.delete(name)
    },
    read: async (name) => stored.get(name),
    update: async (name, edit) => {
      const entry = edit(stored.get(name))
      for (const map of [stored, entries]) entry === undefined ? map.delete(name) : map.set(name, entry)
    },
    refresh: async (name) => void (stored.has(name) && entries.set(name, stored.get(name) as Entry)),
    watch: async () => {},
  }
}

export function newCluster() {
  const clock = new HandClock()
  const stored = new Map<string, Map<string, unknown>>()
  const state = { hasQuorum: true, respond: async (_request: IssuerRequest): Promise<HttpOutcome> => answer(METADATA) }
  const table = (name: string) => laggingTable(stored.set(name, stored.get(name) ?? new Map()).get(name) as Map<string, unknown>, state)
  const sources = {
    http: () => ({ send: (request: IssuerRequest) => state.respond(request), close: () => {} }),
  } as unknown as SourceClients
  const ports = { clock, random: new CryptoRandom(), hashing: new NodeHashing(4), logger: SILENT, sources, disk: undefined as never }
  const refusals: unknown[] = []
  const logRefusal = (_who: object, _what: string, fields: LogFields) => void refusals.push(fields['reason'])
  const byId = new Map<number, Tenant>()
  const setTenant = (name: string, id: number, state: Tenant['state']) => byId.set(id, { name, id, state } as Tenant)
  const tenants = {
    named: (name: string) => [...byId.values()].find((tenant) => tenant.name === name && tenant.state !== 'deleting'),
    numbered: (id: number) => byId.get(id),
    all: () => [],
    size: 0,
    watch: () => {},
    upToDate: async () => {},
  }
  // An existing operator spares each node a password hash.
  stored.set('operators', new Map([['admin', { role: 'admin' }]]))
  const startNode = async (oidc: object = OIDC) => {
    const guard = { begin: async () => 'go' as const, end: () => {} }
    const options = {
      tokenLifetimeMs: HOUR_MS,
      adminPassword: '',
      secrets: CLEAR_SECRETS,
      ofTenants: new TenantAccounts({ table } as unknown as ClusterTables, tenants),
    }
    const access = new OperatorAccess(ports, { table } as unknown as ClusterTables, guard, () => {}, { ...options, audit: NO_AUDIT })
    await access.start()
    const sso = new SingleSignOn(configOf(oidc).admin.oidc, { ...ports, access, logRefusal })
    await sso.start()
    const open = async (subject: string): Promise<string> =>
      (await access.openSsoSession({ issuer: ISSUER, subject, name: subject, role: 'admin', groups: ['ops'], address: '' })).token
    const nameOf = async (token: string) => (await access.identify(`Bearer ${token}`, ''))?.name
    return { access, sso, open, nameOf }
  }
  return { clock, state, stored, refusals, setTenant, startNode }
}
