// SPDX-License-Identifier: Apache-2.0
// The system under test: a meta node, an engine and a broker in each of three zones, a linked edge, PostgreSQL and two archive directories.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { isBrokerNode } from '#base/node-kind'
import { eventually } from '../cluster/eventually.ts'
import { FaultProxy } from '../cluster/fault-proxy.ts'
import { untilLink } from '../cluster/link/link-fixture.ts'
import { PREVIOUS_RELEASE } from '../cluster/released/commits.ts'
import { buildReleased } from '../cluster/released/program.ts'
import { cheapHash } from '../cluster/rules/matrix-node.ts'
import { freePortsFrom } from '../cluster/server-process.ts'
import { postgresqlUrl } from '../cluster/sinks/sql-servers.ts'
import { startPostgresql, type UserServer } from '../cluster/sources/user-servers.ts'
import { openBalancer } from '../cluster/tcp-balancer.ts'
import {
  BACKUP,
  COMPACTED,
  clusterConfig,
  edgeConfig,
  KEPT,
  LOCAL_TOPICS,
  RETENTION_MINUTES,
  RULE,
  TENANTS,
  USER,
} from './configuration.ts'
import { type NodeOptions, SoakNode, type SoakScope, WORKERS } from './node.ts'

export const ZONES = ['a', 'b', 'c'] as const

/** How long the cluster may take to recover once nothing is faulty. */
export const RECOVERY = { timeoutMs: 180_000, intervalMs: 1000 }

type Member = { readonly nodeId: number; readonly answers: boolean; readonly ready?: boolean; readonly drained?: string }

export class Deployment {
  /** The members of the cluster. */
  readonly nodes = new Set<SoakNode>()
  /** The nodes of this zone are neither killed nor replaced between the upgrade and the end, so that a leak has time to show. */
  readonly stableZone: string
  readonly archivePath: string
  /** The directory of the recovery points. */
  readonly vaultPath: string
  readonly storeUrl: string
  /** The nodes reach PostgreSQL through this proxy. */
  readonly storeProxy: FaultProxy
  edge!: SoakNode
  readonly #scope: SoakScope
  readonly #firstMetaPort: number
  #store: UserServer
  #created = 0
  /** The program of the previous release, until the upgrade begins. */
  #released: string | undefined = buildReleased(PREVIOUS_RELEASE).executable

  static async create(scope: SoakScope, stableZone: string): Promise<Deployment> {
    const store = await startPostgresql({ after: scope.after, skip: assert.fail } as unknown as TestContext, ['-c', 'fsync=on'])
    assert.ok(store)
    return new Deployment(scope, stableZone, store, await FaultProxy.open(scope, store.port), await freePortsFrom(ZONES.length))
  }

  private constructor(scope: SoakScope, stableZone: string, store: UserServer, storeProxy: FaultProxy, firstMetaPort: number) {
    this.#scope = scope
    this.stableZone = stableZone
    this.#store = store
    this.storeProxy = storeProxy
    this.#firstMetaPort = firstMetaPort
    this.storeUrl = postgresqlUrl(store.port)
    this.archivePath = join(scope.directory, 'archive')
    this.vaultPath = join(scope.directory, 'vault')
    for (const path of [this.archivePath, this.vaultPath]) mkdirSync(path)
  }

  /** Starts every node on the previous release. */
  async start(): Promise<void> {
    await Promise.all(ZONES.map((zone, at) => this.add('meta', zone, { node_id: at + 1, grpc_port: this.#firstMetaPort + at })))
    await Promise.all(ZONES.map((zone) => this.add('engine', zone)))
    await Promise.all(ZONES.map((zone) => this.add('broker', zone)))
    await this.stable('meta').command('ctl', 'cluster', 'wait')
    await this.#provision()
    const hubPort = await openBalancer(
      this.#scope,
      this.having('broker').map(({ ports }) => ports.ws),
    )
    this.edge = await SoakNode.create(this.#scope, { name: 'edge', config: edgeConfig(hubPort), executable: this.#released })
    await this.edge.start()
    await untilLink(await this.edge.login(), ({ state }) => state === 'connected')
  }

  /** Restarts `nodes` on today's program, one at a time, with continuous backup turned on in the cluster. */
  async upgrade(nodes: readonly SoakNode[]): Promise<void> {
    this.#released = undefined
    for (const node of nodes) {
      this.#scope.log(`upgrading ${node.name}`)
      await node.upgrade(node === this.edge ? {} : { backup: BACKUP })
      await this.stable('meta').command('ctl', 'cluster', 'wait')
    }
  }

  having(role: NodeOptions['role']): readonly SoakNode[] {
    return [...this.nodes].filter((node) => node.role === role)
  }

  stable(role: NodeOptions['role']): SoakNode {
    return this.having(role).find(({ zone }) => zone === this.stableZone) as SoakNode
  }

  /** The node becomes one of `nodes` when it is ready. */
  async add(role: NonNullable<NodeOptions['role']>, zone: string, keys: object = {}): Promise<SoakNode> {
    const storeUrl = postgresqlUrl(this.storeProxy.port)
    const config = {
      ...clusterConfig(this.archivePath, this.vaultPath, storeUrl),
      ...(this.#released === undefined && { backup: BACKUP }),
      meta_addrs: Object.fromEntries(ZONES.map((_, at) => [at + 1, `127.0.0.1:${this.#firstMetaPort + at}`])),
      cluster: { secret: 'the_secret_of_the_soak' },
      ...keys,
    }
    const name = `${role}-${zone}${++this.#created}`
    const hasWorkers = role === 'broker' && zone === ZONES.find((other) => other !== this.stableZone)
    const environment = { CONNECTOR_SINK: storeUrl }
    const node = await SoakNode.create(this.#scope, { name, role, zone, hasWorkers, config, environment, executable: this.#released })
    await node.start()
    this.nodes.add(node)
    return node
  }

  /** A quorum hides a member that has not recovered from the clients. */
  async verifyMembers(): Promise<void> {
    const api = await this.stable('meta').login()
    const check = async (): Promise<void> => {
      const { data } = (await api.ask('GET', '/nodes')) as { readonly data: readonly Member[] }
      const members = data.filter(({ nodeId, answers }) => answers || !isBrokerNode(nodeId))
      const unhealthy = members.filter(({ ready, drained }) => ready !== true || drained !== undefined)
      assert.deepEqual({ unhealthy, count: members.length }, { unhealthy: [], count: this.nodes.size + WORKERS })
    }
    await eventually(check, RECOVERY)
  }

  /** Empty nodes with the cluster's tables. The last one serves clients. */
  async createRestoreTarget(layout: 'standalone' | 'split'): Promise<readonly SoakNode[]> {
    const name = `restored-${++this.#created}`
    const tables = clusterConfig(this.archivePath, this.vaultPath, this.storeUrl)
    if (layout === 'standalone') return [await SoakNode.create(this.#scope, { name, config: tables })]
    const metaPort = await freePortsFrom(1)
    const config = { ...tables, meta_addrs: { 1: `127.0.0.1:${metaPort}` }, cluster: { secret: 'the_secret_of_the_restore' } }
    const create = (role: NonNullable<NodeOptions['role']>, keys = {}): Promise<SoakNode> =>
      SoakNode.create(this.#scope, { name: `${name}-${role}`, role, zone: this.stableZone, config: { ...config, ...keys } })
    return [await create('meta', { node_id: 1, grpc_port: metaPort }), await create('engine'), await create('broker')]
  }

  /** SIGQUIT makes PostgreSQL exit without a checkpoint, as in a crash. */
  async stopStore(): Promise<void> {
    this.#store.process.kill('SIGQUIT')
    await once(this.#store.process, 'exit')
  }

  async startStore(): Promise<void> {
    this.#store = await this.#store.restart()
  }

  /** Creates what the configuration file does not. */
  async #provision(): Promise<void> {
    const api = await this.stable('broker').login()
    for (const tenant of TENANTS) {
      const ask = (method: string, path: string, body: object): Promise<unknown> => api.ask(method, `${path}?tenant=${tenant}`, body)
      const createTopic = (name: string, partitions: number, configs = {}): Promise<unknown> =>
        ask('POST', '/kafka/topics', { name, partitions, settings: { 'retention.ms': String(RETENTION_MINUTES * 60_000), ...configs } })
      if (tenant === 'default') {
        await createTopic('logs', 1)
        await ask('PUT', `/topic-settings/${KEPT.name}`, { settings: KEPT.settings })
      } else {
        await api.ask('PUT', `/tenants/${tenant}`, { settings: { connections: 1000, byte_rate: '10MiB', stored_bytes: '10GiB' } })
        await eventually(() => api.ask('GET', `/users?tenant=${tenant}`), { intervalMs: 1000 })
        await ask('POST', '/users', { username: USER.username, passwordHash: cheapHash(USER.password), allowAnonymous: false })
        for (const settings of LOCAL_TOPICS) await ask('PUT', `/topic-settings/${settings.filter.split('/')[0]}`, { settings })
      }
      await createTopic('orders', 2)
      await createTopic('states', 1, COMPACTED)
      await createTopic('devices', 4, { 'robustmq.model': 'shared' })
      await ask('PUT', '/connectors/rule', { settings: RULE })
    }
  }
}
