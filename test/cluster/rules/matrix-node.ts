// SPDX-License-Identifier: Apache-2.0
// A node with every protocol open and every rule switched on. The ACL denies by default, and each cell has its own users and topics.
import { createHash, createHmac } from 'node:crypto'
import { stringify } from 'smol-toml'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { chooseListeners, type Listeners, listenerSettings } from '../protocol-traffic.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

export interface Login {
  readonly username: string
  readonly password: string
  /** A new one by default. */
  readonly clientId?: string
}

type Table = Readonly<Record<string, unknown>>

export const ROOT: Login = { username: 'root', password: PASSWORD }
/** What readers and publishers need besides their topics. */
export const RESOURCES = ['$amqp/#', '$rocketmq/group/+', '$kafka/#']

const ISSUER_SECRET = 'a secret that only the issuer has'
const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'security.acl_default=deny']
const TOKENS = {
  authentication: { jwt: [{ name: 'tokens', secret: ISSUER_SECRET, audience: 'broker', rights_claim: 'app.rights', leeway: '0s' }] },
}

let names = 0
export const uniqueName = (prefix: string): string => `${prefix}${++names}`

/** Makes `uniqueName` repeat the names that follow `count`, so that several tenants can use the same ones. */
export function repeatNamesAfter(count: number): void {
  names = count
}

/** A single round, because the matrix creates hundreds of users. */
export const cheapHash = (password: string): string => `sha256$prefix$$${createHash('sha256').update(password).digest('base64')}`

/** A JWT that is valid for an hour, unless `claims` has `exp`. */
export function signedToken(claims: object, secret: string): string {
  const parts = [{ alg: 'HS256' }, { exp: Date.now() / 1000 + 3600, ...claims }]
  const content = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${content}.${createHmac('sha256', secret).update(content).digest('base64url')}`
}

export function tokenFor(topics: readonly string[], expiresMs = Date.now() + 3_600_000): Login {
  const [username, allowed] = [uniqueName('holder'), [...topics, ...RESOURCES]]
  const claims = { sub: username, aud: 'broker', exp: expiresMs / 1000, app: { rights: { publish: allowed, subscribe: allowed } } }
  return { username, password: signedToken(claims, ISSUER_SECRET) }
}

export class MatrixNode {
  readonly scope: TestScope
  readonly process: ServerProcess
  readonly ports: Listeners
  readonly api: ConnectorApi
  #ordinaryUser: Promise<Login> | undefined

  private constructor(scope: TestScope, process: ServerProcess, ports: Listeners, api: ConnectorApi) {
    this.scope = scope
    this.process = process
    this.ports = ports
    this.api = api
  }

  static async start(scope: TestScope, config: Table = {}): Promise<MatrixNode> {
    const ports = await chooseListeners()
    const settings = [...SETTINGS, ...listenerSettings(ports)]
    const process = await ServerProcess.start({
      directory: temporaryDirectory(scope),
      context: scope,
      settings,
      config: stringify({ ...TOKENS, ...config }),
    })
    const api = await ConnectorApi.login(process.httpPort)
    await api.ask('POST', '/users', { username: ROOT.username, passwordHash: cheapHash(PASSWORD), superuser: true, allowAnonymous: false })
    return new MatrixNode(scope, process, ports, api)
  }

  reload(config: Table): Promise<void> {
    return this.process.reload(stringify({ ...TOKENS, ...config }))
  }

  /** Creates a user who may publish and subscribe to `topics`. */
  async user(topics: readonly string[], resources: readonly string[] = RESOURCES): Promise<Login> {
    const username = uniqueName('user')
    await this.api.ask('POST', '/users', { username, passwordHash: cheapHash(PASSWORD) })
    await this.api.ask('PUT', `/rules/${username}`, {
      order: 2,
      permission: 'allow',
      action: 'all',
      topics: [...topics, ...resources],
      users: [username],
    })
    return { username, password: PASSWORD }
  }

  /** May use all topics without being a superuser. Shared by all cells. */
  get ordinaryUser(): Promise<Login> {
    this.#ordinaryUser ??= this.user(['#'])
    return this.#ordinaryUser
  }

  /** Precedes every allow rule. Without `login`, it applies to all users. */
  async deny(action: 'publish' | 'subscribe', topic: string, login?: Login): Promise<void> {
    await this.api.ask('PUT', `/rules/${uniqueName('deny')}`, {
      order: 1,
      permission: 'deny',
      action,
      topics: [topic],
      users: login && [login.username],
    })
  }

  /** Creates a user for whom a deny rule overrides a general permission. */
  async deniedUser(action: 'publish' | 'subscribe', topic: string, allowed = ['#']): Promise<Login> {
    const login = await this.user(allowed)
    await this.deny(action, topic, login)
    return login
  }

  /** Only numbers are valid payloads. */
  async requireNumbers(filter: string, onInvalid = 'reject', schema = uniqueName('schema')): Promise<void> {
    await this.api.ask('POST', `/schemas/${schema}`, { type: 'json', schema: '{"type":"number"}' })
    await this.api.ask('PUT', `/topic-settings/${schema}`, { settings: { filter, schema, on_invalid: onInvalid } })
  }
}
