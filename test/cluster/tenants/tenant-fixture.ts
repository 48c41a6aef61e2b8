// SPDX-License-Identifier: Apache-2.0
// A standalone node or a cluster with all four protocols open, its tenants and their users. Clients are the drivers of the rule matrix.
import { stringify } from 'smol-toml'
import { qualifiedName } from '#base/tenant-name'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { chooseListeners, type Listeners, listenerSettings } from '../protocol-traffic.ts'
import type { Client, Driver, DriverNode } from '../rules/drivers.ts'
import { cheapHash, type Login } from '../rules/matrix-node.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

export interface FixtureOptions {
  /** 1, the default, starts a standalone node. */
  readonly nodes?: number
  readonly settings?: readonly string[]
  /** These two are for a standalone node. */
  readonly directory?: string
  readonly environment?: Readonly<Record<string, string>>
  /** The tables of the configuration file. */
  readonly config?: Readonly<Record<string, unknown>>
}

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1']

export class TenantFixture {
  /** Undefined for a standalone node. */
  readonly cluster: MetaCluster | undefined
  readonly #scope: TestScope
  readonly #processOf: (node: number) => ServerProcess
  readonly #listeners: readonly Listeners[]
  readonly #apis = new WeakMap<ServerProcess, Promise<ConnectorApi>>()

  private constructor(scope: TestScope, listeners: readonly Listeners[], started: MetaCluster | ServerProcess) {
    this.#scope = scope
    this.#listeners = listeners
    this.cluster = started instanceof MetaCluster ? started : undefined
    this.#processOf = (node) => (started instanceof MetaCluster ? started.process(node) : started)
  }

  static async start(
    scope: TestScope,
    { nodes = 1, settings = [], config: tables = {}, ...rest }: FixtureOptions = {},
  ): Promise<TenantFixture> {
    const listeners: Listeners[] = []
    while (listeners.length < nodes) listeners.push(await chooseListeners())
    const common = [...SETTINGS, ...settings]
    const settingsOf = (node: number): readonly string[] => listenerSettings(listeners[node - 1] as Listeners)
    const config = stringify(tables)
    const started =
      nodes > 1
        ? await MetaCluster.start(scope, { nodes, settings: ['roles=meta,engine,broker', ...common], settingsOf, config })
        : await ServerProcess.start({
            ...rest,
            directory: rest.directory ?? temporaryDirectory(scope),
            context: scope,
            settings: [...common, ...settingsOf(1)],
            config,
          })
    return new TenantFixture(scope, listeners, started)
  }

  /** One process for each role. The fixture's only node is the broker, which gets `settings`. */
  static async startSplit(scope: TestScope, settings: readonly string[] = []): Promise<TenantFixture> {
    const listeners = await chooseListeners()
    const cluster = await MetaCluster.startLayout(scope, { founders: ['meta'], joiners: ['engine'] }, { settings: SETTINGS })
    const broker = await cluster.spawnBroker('broker', { settings: [...SETTINGS, ...settings, ...listenerSettings(listeners)] })
    await broker.untilReady()
    return new TenantFixture(scope, [listeners], broker)
  }

  /** A node, counted from 1. Its `api` is the cluster administrator's, and runs every request in `tenant` if one is given. */
  at(node = 1, tenant?: string): DriverNode {
    const process = this.#processOf(node)
    const ask = async (method: string, path: string, body?: unknown): Promise<unknown> => {
      const api = this.#apis.get(process) ?? ConnectorApi.login(process.httpPort)
      this.#apis.set(process, api)
      return await (await api).ask(method, tenant === undefined ? path : `${path}${path.includes('?') ? '&' : '?'}tenant=${tenant}`, body)
    }
    return { scope: this.#scope, process, ports: this.#listeners[node - 1] as Listeners, api: { ask } }
  }

  /** Creates the tenant, or replaces its settings. */
  async setTenant(name: string, settings: Readonly<Record<string, unknown>> = {}): Promise<void> {
    await this.at().api.ask('PUT', `/tenants/${name}`, { settings })
  }

  /** Creates a user whose password names its tenant, and returns what its clients type. `fields` go into the request. */
  async createUser(tenant: string, name: string, fields: Readonly<Record<string, unknown>> = {}): Promise<Login> {
    const password = `password of ${name} in ${tenant}`
    const secret = 'password' in fields ? {} : { passwordHash: cheapHash(password) }
    await this.at(1, tenant).api.ask('POST', '/users', { username: name, allowAnonymous: false, ...secret, ...fields })
    return { username: tenant === 'default' ? name : qualifiedName(tenant, name), password: String(fields['password'] ?? password) }
  }

  /** Connects a client of the driver's protocol. It is closed when the test ends. */
  async connect<C extends Client>(driver: Omit<Driver, 'connect'> & Connector<C>, login: Login, node = 1): Promise<C> {
    const tenant = /^([a-z0-9-]+)\+/.exec(login.username)?.[1]
    const client = await driver.connect(this.at(node, tenant), login)
    this.#scope.after(() => client.close())
    return client
  }
}

interface Connector<C> {
  connect(node: DriverNode, login: Login): Promise<C>
}
