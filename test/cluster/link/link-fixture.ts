// SPDX-License-Identifier: Apache-2.0
// Standalone nodes that act as hub or edge, and keep their ports when they are restarted, wiped or restored.
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { stringify } from 'smol-toml'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { byTopic, type Input, publishAll, readStored, SETTINGS } from '../transform/transform-fixture.ts'

export const SITE = { username: 'site7', password: 'secret of site 7' }
export const ROUTES = {
  up: [{ filter: 'plant/#', prefix: 'site7/' }],
  down: [{ filter: 'site7/cmd/#', strip_prefix: 'site7/' }],
}

export interface Direction {
  readonly messages: number
  readonly backlog: number
  readonly oldestAt?: string
  readonly deadLetters: number
  readonly lost: number
}

export interface Link {
  readonly name: string
  readonly side: string
  readonly state: string
  readonly node?: number
  readonly problem?: string
  readonly lastContactAt?: string
  readonly outgoing: Direction
  readonly incoming: Direction
}

export const hubConfig = (
  users: readonly object[] = [{ user_name: SITE.username, password: SITE.password, link: true }],
  acl: object[] = [],
) => stringify({ security: { allow_anonymous: true, users, ...(acl.length > 0 && { acl }) } })

export const linkTo = (port: number, settings: object = {}) => ({ url: `ws://127.0.0.1:${port}/link`, ...SITE, ...ROUTES, ...settings })

export const edgeConfig = (port: number, settings: object = {}): string =>
  stringify({ link: [{ name: 'cloud', ...linkTo(port, settings) }] })

export async function untilLink(api: ConnectorApi, isSo: (link: Link) => boolean, name = ''): Promise<Link> {
  let last: unknown
  const look = async (): Promise<Link | undefined> => {
    last = await api.ask('GET', `/links?name=${name}`).catch(String)
    return (last as { data?: Link[] }).data?.find((link) => (name === '' || link.name === name) && isSo(link))
  }
  return await until(look, { what: () => `no link has become as wanted: ${JSON.stringify(last)}`, intervalMs: 100, timeoutMs: 300_000 })
}

export class Installation {
  readonly directory: string
  readonly wsPort: number
  readonly #context: TestScope
  readonly #settings: readonly string[]
  config: string
  /** Added to the wall clock from the next start on. */
  clockOffsetMs = 0
  environment: Readonly<Record<string, string>> = {}
  process!: ServerProcess
  api!: ConnectorApi

  constructor(context: TestScope, wsPort: number, config: string, settings: readonly string[]) {
    this.directory = temporaryDirectory(context)
    this.wsPort = wsPort
    this.#context = context
    this.#settings = [...SETTINGS, `mqtt.ws_port=${wsPort}`, ...settings]
    this.config = config
  }

  static async start(context: TestScope, config: string, settings: readonly string[] = []): Promise<Installation> {
    const installation = new Installation(context, await freePort(), config, settings)
    await installation.start()
    return installation
  }

  async start(): Promise<void> {
    const { directory, config, process: before } = this
    const ports = before && { ports: { port: before.port, httpPort: before.httpPort } }
    const shift = `const now = Date.now; Date.now = () => now() + ${this.clockOffsetMs}`
    const clock = this.clockOffsetMs === 0 ? {} : { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shift)}` }
    const environment = { ...clock, ...this.environment }
    const settings = this.#settings
    this.process = await ServerProcess.start({ context: this.#context, directory, config, settings, environment, ...ports })
    this.api = await ConnectorApi.login(this.process.httpPort)
  }

  publish(...inputs: readonly Input[]): Promise<void> {
    return publishAll(this.process.port, inputs)
  }

  async stored(filter: string): Promise<Record<string, string[]>> {
    return byTopic(await readStored(this.api, filter))
  }

  connected(name = ''): Promise<Link> {
    return untilLink(this.api, ({ state }) => state === 'connected', name)
  }

  async alarm(name: string): Promise<string> {
    return await until(async () => {
      const { data } = (await this.api.ask('GET', '/alarms')) as { data: { name: string; message: string }[] }
      return data.find((alarm) => alarm.name === name)?.message
    })
  }

  /** Resolves with a function that kills the node and restarts it from the backup. */
  async backUp(): Promise<() => Promise<void>> {
    const file = `${temporaryDirectory(this.#context)}/backup`
    await this.#run('ctl', 'backup', file, '--set', `http_port=${this.process.httpPort}`)
    return () => this.replaceData(() => this.#run('restore', file, '--take-over'))
  }

  async restoreFromArchive(): Promise<void> {
    const file = `${temporaryDirectory(this.#context)}/node.toml`
    writeFileSync(file, this.config)
    await this.replaceData(() => this.#run('ctl', 'archive', 'restore', file, '--take-over'))
  }

  /** Stops the node, and returns a copy of its data directory. */
  async copyDisk(): Promise<string> {
    const copy = temporaryDirectory(this.#context)
    await this.process.stop()
    cpSync(this.directory, copy, { recursive: true })
    return copy
  }

  async replaceData(fill: () => unknown = () => {}): Promise<void> {
    await this.process.kill()
    rmSync(this.directory, { recursive: true })
    mkdirSync(this.directory)
    await fill()
    await this.start()
  }

  /** Resolves with the command's output. */
  ctl(...words: readonly string[]): Promise<string> {
    return this.#run('ctl', ...words, ...[...SETTINGS, `http_port=${this.process.httpPort}`].flatMap((setting) => ['--set', setting]))
  }

  async #run(...words: readonly string[]): Promise<string> {
    const command = await ServerProcess.run([...words, '--set', `data_path=${this.directory}`])
    assert.equal(await command.exited, 0, command.stderr)
    return command.stdout
  }
}
