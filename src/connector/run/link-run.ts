// SPDX-License-Identifier: Apache-2.0
// A link running on this node of the edge: keeps one connection to the hub open.

import { backoffMs } from '#base/async/backoff'
import { LINK_SUBPROTOCOL } from '#base/port/network'
import type { MessagePlace, ReaderState } from '#contract/client/message-readers'
import type { Definition } from '../definition/definition.ts'
import type { Offsets } from '../link/cursor.ts'
import { type ConnectionEnd, LinkConnection } from '../link/link-connection.ts'
import type { LinkState } from '../link/link-state.ts'
import type { LinkSettings } from '../link/link-type.ts'
import { PartialBatches } from '../link/partial-batches.ts'
import { connectionOutcome } from '../sink/server.ts'
import { ConnectorStatus } from './connector-status.ts'
import { LinkEnd } from './link-end.ts'
import type { Totals } from './progress-store.ts'
import { BLOCKED_MS, RetryWaits } from './retry-waits.ts'
import type { Run, RunStats } from './run.ts'
import type { RunServices } from './sink-run.ts'

const RECONNECT = { initialMs: 500, maxMs: 15_000 }
/** A connection that has lasted this long resets the backoff. */
const STABLE_MS = 5_000

export class LinkRun implements Run {
  readonly link: LinkEnd
  readonly #name: string
  readonly #settings: LinkSettings
  readonly #services: RunServices
  readonly #status: ConnectorStatus
  readonly #waits: RetryWaits
  readonly #runId: string
  #connection: LinkConnection | undefined
  #connecting: Promise<void> | undefined

  constructor({ name, settings, redact }: Definition, state: LinkState, before: Totals, services: RunServices) {
    const { clock, random } = services.ports
    this.#name = name
    this.#settings = settings as LinkSettings
    this.#services = services
    this.#status = new ConnectorStatus(name, clock, services.logger, 'starting', redact)
    this.#waits = new RetryWaits(clock, random.stream('connectors'))
    this.#runId = random.stream('connectors').bytes(8).toString('hex')
    const { up: routes, down, batch_time: batchMs = 0 } = this.#settings
    const kept = new PartialBatches(clock).of(name)
    this.link = new LinkEnd(
      state,
      { name, routes, batchMs, redact, before, kept, incomingRoutes: down.length, scope: services.scopes.connector },
      services,
    )
  }

  start(): void {
    this.link.start()
    this.#connecting = this.#keepConnected()
  }

  wake(): void {
    this.#waits.wake()
    this.link.wake()
  }

  replay(id: string | undefined): Promise<number> {
    return this.link.replay(id)
  }

  async stop(): Promise<void> {
    this.#waits.stop()
    this.#connection?.refuse('the link is stopping', true)
    await Promise.all([this.#connecting, this.link.stop()])
  }

  /** Each route's offsets are in the link's state. */
  offsets(): Offsets {
    return []
  }

  stats(): RunStats {
    const stats = this.link.stats()
    const { trouble, lastError } = this.#status
    return trouble === undefined ? stats : { ...stats, trouble, lastError }
  }

  finishedCount(): number {
    return this.link.finishedCount()
  }

  stateOf(place: MessagePlace): ReaderState | undefined {
    return this.link.stateOf(place)
  }

  async #keepConnected(): Promise<void> {
    const { ports, mayWrite } = this.#services
    for (let attempt = 0; await this.#waits.until(mayWrite); attempt++) {
      const startedMs = ports.clock.monotonic()
      const { reason, isPermanent } = await this.#converse()
      if (this.#waits.isStopped) return
      if (this.#status.trouble === undefined && ports.clock.monotonic() - startedMs >= STABLE_MS) attempt = 0
      this.#status.failed(isPermanent ? 'blocked' : 'retrying', reason)
      await this.#waits.sleep(isPermanent ? BLOCKED_MS : backoffMs(RECONNECT, attempt, ports.random.stream('connectors')))
    }
  }

  async #converse(): Promise<ConnectionEnd> {
    const connection = this.#connect()
    this.#connection = connection
    connection.admit(this.#settings.byte_rate)
    const welcome = await connection.expect('welcome')
    if (welcome !== undefined) {
      this.#status.succeeded()
      await this.link.serve(connection, welcome.site)
    }
    return connection.end as ConnectionEnd
  }

  #connect(): LinkConnection {
    const { ports, frame } = this.#services
    const {
      url,
      proxy,
      username,
      password,
      up,
      down,
      byte_rate: byteRate,
      batch_time: batchMs,
      ca,
      server_name: serverName,
      client_cert: cert,
      client_key: key,
    } = this.#settings
    const hello = { link: this.#name, cluster: frame.cluster, run: this.#runId, username, password, up, down, byteRate, batchMs }
    const socket = ports.sources.webSocket(
      { url, proxy, subprotocol: LINK_SUBPROTOCOL, ca, serverName, cert, key },
      {
        opened: () => connection.send({ type: 'hello', ...hello }),
        received: (chunk) => connection.received(chunk),
        drained: () => connection.drained(),
        closed: (reason = 'the hub closed the connection') =>
          connection.close(reason, connectionOutcome(new Error(reason)).kind === 'blocked'),
      },
    )
    const connection: LinkConnection = new LinkConnection(ports.clock, {
      write: (bytes) => socket.write(bytes),
      close: () => socket.destroy(),
      scope: () => this.#services.scopes.connector,
    })
    return connection
  }
}
