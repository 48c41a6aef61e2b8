// SPDX-License-Identifier: Apache-2.0
// The listeners of a broker: opened together, closed together, and kept up with their certificates.
import { must } from '#base/assert'
import type { ListenerSettings } from '#base/config/listener'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, ListenOptions } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import { CertificateFiles } from './certificate-files.ts'
import { CertificateWatch } from './certificate-watch.ts'

/** As the line says that tells where the node can be reached. */
const SCHEME = Object.freeze({ tcp: 'mqtt', tls: 'mqtts', ws: 'ws', wss: 'wss' })

interface OpenListener {
  readonly settings: ListenerSettings
  readonly listener: Listener
  readonly certificates: CertificateFiles | undefined
}

/** Clients in browsers join packets that wait into one message: it may have several of the largest ones, and many of the others. */
const JOINED_PACKETS = 4
const JOINED_BYTES_MIN = 64 * 1024 * 1024

export class ListenerSet<L extends ListenerSettings> {
  readonly #ports: Pick<Ports, 'network' | 'files'>
  readonly #logger: Logger
  readonly #settings: readonly L[]
  /** Of a message of WebSocket. */
  readonly #webSocketBytesMax: number
  /** Whether everybody who connects by the listener must know a password now. */
  readonly #needsPassword: (settings: ListenerSettings) => boolean
  readonly #open: OpenListener[] = []
  readonly #watch: CertificateWatch

  constructor(
    { network, files, clock, logger }: Pick<Ports, 'network' | 'files' | 'clock' | 'logger'>,
    settings: readonly L[],
    packetBytesMax: number,
    needsPassword: (settings: ListenerSettings) => boolean,
  ) {
    this.#ports = { network, files }
    this.#watch = new CertificateWatch(clock)
    this.#logger = logger
    this.#settings = settings
    this.#webSocketBytesMax = Math.max(JOINED_PACKETS * packetBytesMax, JOINED_BYTES_MIN)
    this.#needsPassword = needsPassword
  }

  /** Of those that are open: 'mqtt 127.0.0.1:1883'. */
  get addresses(): readonly string[] {
    return this.#open.map(({ settings, listener }) => `${settings.scheme ?? SCHEME[settings.transport]} ${listener.address}`)
  }

  /** Rejects with configInvalid or addressInUse; what is open by then stays so until `stop`. */
  async start(accept: (channel: Channel, settings: L) => ChannelHandler): Promise<void> {
    for (const settings of this.#settings) {
      const entry = await this.#create(settings)
      await entry.listener.start((channel) => accept(channel, settings))
      this.#open.push(entry)
      if (entry.certificates !== undefined) this.#watch.add(entry.listener, entry.certificates)
    }
  }

  async stop(): Promise<void> {
    this.#watch.stop()
    await Promise.all(this.#open.map(({ listener }) => listener.stop()))
  }

  /** Reads all certificates again, changed or not. Never rejects because of what it finds. */
  refresh(): Promise<void> {
    return this.#watch.refresh()
  }

  async #create(settings: ListenerSettings): Promise<OpenListener> {
    const { network, files } = this.#ports
    const { host, port, connectionsMax, transport, tls, proxy, alpn = [] } = settings
    const address = { host, port, connectionsMax, ...(proxy && { proxy }) }
    const webSocket = {
      path: settings.path,
      origins: settings.origins,
      // A page can send what it likes, but no password that it does not know.
      opensToPages: () => this.#needsPassword(settings),
      messageBytesMax: this.#webSocketBytesMax,
    }
    if (transport === 'tcp') return this.#plain(settings, { ...address, transport })
    if (transport === 'ws') return this.#plain(settings, { ...address, transport, webSocket })
    const { verifyClient } = must(tls, 'a listener with TLS has certificates')
    const certificates = new CertificateFiles(files, this.#logger.scope(settings.name), must(tls, 'as above'))
    const secured = { ...address, tls: await certificates.read(), verifyClient }
    const options: ListenOptions = transport === 'tls' ? { ...secured, transport, alpn } : { ...secured, transport, webSocket }
    // Whoever serves the connections reads them again.
    return { settings, listener: network.listener(options), certificates: network.servesElsewhere === true ? undefined : certificates }
  }

  #plain(settings: ListenerSettings, options: ListenOptions): OpenListener {
    return { settings, listener: this.#ports.network.listener(options), certificates: undefined }
  }
}
