// SPDX-License-Identifier: Apache-2.0
// Drives one QUIC connection and relays it to the broker over a Unix socket.
//
// Backpressure works in both directions. While the socket has a backlog, no stream is read, so the client gets no flow control credit.
// While the library accepts no more output, the socket is not read, so the broker sees a slow client.
import { X509Certificate } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { Ring } from '#base/collection/ring'
import { messageOf } from '#base/error'
import type { Endpoint } from '#base/proxy/proxy-header'
import { destroyQuietly, HANDSHAKE_MS_MAX } from '../socket/socket.ts'
import { describeCertificate } from '../tls/client-certificate.ts'
import { type CertificateId, certificateId } from '../tls/revocation-list.ts'
import type { Preamble, QuicSetup } from './messages.ts'
import type { QuicheConnection } from './quiche.ts'
import type { RevocationCheck } from './revocation-check.ts'
import { CONTROL_STREAM, type MultiplexerOutput, StreamMultiplexer } from './stream-multiplexer.ts'

/** Closing discards undelivered stream data, so the client gets this long to read the broker's last packet. */
const LINGER_MS = 1_000
/** The library keeps every address of a client, and ignores new ones once its table is full. Closing then lets the client reconnect. */
export const PATHS_MAX = 64
const CONNECTION_IDS_MAX = 4
/** Application error codes, as in EMQX. */
const CLOSE_CODE = { normal: 0, overloaded: 2 } as const
const SCRATCH = Buffer.allocUnsafeSlow(64 * 1024)
/** Ends a stream when it is queued as output. */
const FIN = SCRATCH.subarray(0, 0)
/** TLS alerts as QUIC error codes (RFC 9001, section 4.8). */
const BAD_CERTIFICATE = 298
const ALERTS: Readonly<Record<number, string>> = {
  301: 'the client certificate has expired',
  304: 'the client certificate is not from tls.ca',
  372: 'the client has no certificate',
  376: 'the client does not offer the ALPN protocol "mqtt"',
}

export interface ConnectionOwner {
  readonly setup: QuicSetup
  readonly local: Endpoint
  readonly revocations: RevocationCheck | undefined
  send(datagram: Buffer, to: Endpoint): void
  issueId(connection: QuicConnection): { readonly id: Buffer; readonly resetToken: bigint }
  retireId(connection: QuicConnection, id: Uint8Array): void
  onEstablished(connection: QuicConnection): void
  onFailure(client: Endpoint, error: string): void
  release(connection: QuicConnection): void
}

export class QuicConnection implements MultiplexerOutput {
  readonly id: number
  /** The owner's keys for this connection. */
  readonly routes = new Set<string>()
  /** The address of the handshake. */
  readonly client: Endpoint
  /** Set if there are revocation lists. */
  certificateId: CertificateId | undefined
  readonly #owner: ConnectionOwner
  readonly #native: QuicheConnection
  readonly #streams: StreamMultiplexer
  readonly #output = new Ring<{ readonly stream: number; bytes: Buffer }>()
  /** Undefined during the handshake. */
  #broker: Socket | undefined
  /** The library's timer for retransmission, idleness and draining. */
  #timer: NodeJS.Timeout | undefined
  /** Ends the handshake or the lingering. */
  #deadline: NodeJS.Timeout | undefined
  #paths = 1
  #isScheduled = false
  #hasFailed = false
  #isReleased = false

  constructor(owner: ConnectionOwner, id: number, native: QuicheConnection, client: Endpoint) {
    this.id = id
    this.#owner = owner
    this.#native = native
    this.client = client
    this.#streams = new StreamMultiplexer(this, owner.setup.packetBytesMax)
    this.#deadline = setTimeout(() => this.#abort('handshake timeout'), HANDSHAKE_MS_MAX)
  }

  receive(datagram: Buffer, from: Endpoint): void {
    // The broker must get an address that the handshake has proven.
    if (this.#broker === undefined && from.host !== this.client.host) return
    try {
      this.#native.recv(datagram, { from, to: this.#owner.local })
    } catch (error) {
      // The library closes the connection itself if the error is fatal.
      const code = this.#native.localError()?.errorCode
      if (code !== undefined && messageOf(error) !== 'Done') this.#reportFailure(ALERTS[code] ?? messageOf(error))
    }
    this.#schedule()
  }

  /** Closes the connection after the client has had time to read the remaining output. */
  linger(): void {
    if (!this.#isReleased) this.#deadline ??= setTimeout(() => this.close(), LINGER_MS)
  }

  close(): void {
    this.#native.close(true, CLOSE_CODE.normal, Buffer.from('closed by the broker'))
    this.#advance()
  }

  toBroker(bytes: Buffer): void {
    if (this.#broker?.writable) this.#broker.write(bytes)
  }

  toClient(stream: number, bytes: Buffer): void {
    this.#output.push({ stream, bytes })
  }

  endStream(stream: number): void {
    this.toClient(stream, FIN)
  }

  onOverflow(reason: string): void {
    this.#reportFailure(reason)
    this.#native.close(true, CLOSE_CODE.overloaded, Buffer.from(reason))
  }

  /** All datagrams of an event-loop turn share one write to the broker and one acknowledgement. */
  #schedule(): void {
    if (!this.#isScheduled) setImmediate(this.#advance)
    this.#isScheduled = true
  }

  readonly #advance = (): void => {
    this.#isScheduled = false
    if (this.#isReleased) return
    const native = this.#native
    try {
      if (this.#broker === undefined && !this.#hasFailed && native.isEstablished()) this.#onHandshake()
      if (this.#broker !== undefined) {
        if (!this.#broker.writableNeedDrain) this.#readStreams()
        this.#writeStreams(this.#broker)
        this.#maintainPaths()
      }
      for (let sent = native.send(SCRATCH); sent !== null; sent = native.send(SCRATCH))
        this.#owner.send(Buffer.from(SCRATCH.subarray(0, sent[0])), sent[1].to)
      if (native.isDraining()) this.#endBroker()
      if (native.isClosed()) this.#release()
      else this.#setTimer()
    } catch (error) {
      this.#abort(messageOf(error))
    }
  }

  #setTimer(): void {
    clearTimeout(this.#timer)
    const delayMs = this.#native.timeout()
    // The library rounds down, and a client may choose an idle timeout that overflows a timer.
    this.#timer = delayMs === null ? undefined : setTimeout(this.#onTimer, Math.min(delayMs + 1, 2 ** 31 - 1))
  }

  readonly #onTimer = (): void => {
    this.#native.onTimeout()
    this.#schedule()
  }

  #onHandshake(): void {
    const { setup, revocations } = this.#owner
    const chain = this.#native.peerCertChain() ?? []
    const leaf = chain[0] && new X509Certificate(chain[0])
    const refusal =
      setup.requiresCertificate && leaf === undefined ? 'the session has no client certificate' : revocations?.refusal(chain, Date.now())
    if (refusal === undefined) {
      this.certificateId = revocations && leaf && certificateId(leaf.raw)
      this.#connectBroker({ id: this.id, client: this.client, certificate: leaf && describeCertificate(leaf) })
    } else {
      this.#reportFailure(refusal)
      this.#native.close(false, BAD_CERTIFICATE, Buffer.from('bad certificate'))
    }
  }

  #connectBroker(preamble: Preamble): void {
    clearTimeout(this.#deadline)
    this.#deadline = undefined
    this.#owner.onEstablished(this)
    this.#broker = connect({ path: this.#owner.setup.socketPath, allowHalfOpen: true })
      .on('data', (chunk: Buffer) => {
        this.#streams.fromBroker(chunk)
        this.#broker?.pause()
        this.#advance()
      })
      .on('end', () => {
        this.endStream(CONTROL_STREAM)
        this.#schedule()
        this.linger()
      })
      .on('drain', this.#advance)
      .on('error', destroyQuietly)
      .on('close', () => this.linger())
    this.#broker.write(`${JSON.stringify(preamble)}\n`)
  }

  /** Reads at most one flow control window. The library's iterator is slow, so the control stream is tried without it. */
  #readStreams(): void {
    const native = this.#native
    const hasEnded = native.streamReadable(CONTROL_STREAM) && this.#readStream(CONTROL_STREAM)
    if (native.isReadable()) for (const stream of native.readable()) if (this.#readStream(stream)) this.#streams.onStreamEnd(stream)
    if (hasEnded) this.#broker?.end()
  }

  /** Returns whether the client has finished or reset the stream. */
  #readStream(stream: number): boolean {
    for (;;) {
      let read: ReturnType<QuicheConnection['streamRecv']>
      try {
        read = this.#native.streamRecv(stream, SCRATCH)
      } catch {
        return true
      }
      if (read === null) return false
      const [length, fin] = read
      this.#streams.fromClient(stream, Buffer.from(SCRATCH.subarray(0, length)))
      if (fin || length < SCRATCH.length) return fin
    }
  }

  #writeStreams(broker: Socket): void {
    for (let next = this.#output.at(0); next !== undefined; next = this.#output.at(0)) {
      try {
        const taken = this.#native.streamSend(next.stream, next.bytes, next.bytes === FIN) ?? 0
        if (taken < next.bytes.length) {
          next.bytes = next.bytes.subarray(taken)
          return
        }
      } catch {
        // The client has sent STOP_SENDING.
        if (next.stream === CONTROL_STREAM) broker.end()
      }
      this.#output.shift()
    }
    broker.resume()
  }

  /** Counts the client's addresses, and keeps it supplied with the spare connection IDs that it needs to migrate. */
  #maintainPaths(): void {
    const native = this.#native
    for (let event = native.pathEventNext(); event !== null; event = native.pathEventNext()) {
      if (event.type === 'Closed') this.#paths--
      else if (event.type === 'New' && ++this.#paths === PATHS_MAX) this.onOverflow(`the client has used ${PATHS_MAX} addresses`)
    }
    while (native.sourceCidsLeft() > 0 && native.activeSourceCids() < CONNECTION_IDS_MAX) {
      const retired = native.retiredScidNext()
      if (retired !== null) this.#owner.retireId(this, retired)
      const { id, resetToken } = this.#owner.issueId(this)
      native.newSourceCid(id, resetToken, false)
    }
  }

  /** Forwards the remaining input first, which may end with the DISCONNECT that cancels a will message. */
  #endBroker(): void {
    if (this.#broker === undefined) return
    this.#readStreams()
    this.#output.clear()
    this.#broker.removeAllListeners('data').end().resume()
  }

  /** The client gets a stateless reset for its next packet. */
  #abort(error: string): void {
    this.#reportFailure(error)
    this.#release()
  }

  /** Only the first failure is reported, so that a client cannot flood the node with reports. */
  #reportFailure(error: string): void {
    if (!this.#hasFailed) this.#owner.onFailure(this.client, error)
    this.#hasFailed = true
  }

  #release(): void {
    this.#isReleased = true
    clearTimeout(this.#timer)
    clearTimeout(this.#deadline)
    this.#endBroker()
    this.#owner.release(this)
  }
}
