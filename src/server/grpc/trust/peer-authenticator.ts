// SPDX-License-Identifier: Apache-2.0
// The server side of the peer handshake. Nodes exchange hellos (Meet), then the client proves that it has the cluster secret (Prove).
// Every later call carries that proof, which is bound to the connection's remote address. A single-use ticket lets one dedicated
// socket join the session.
import { checkServerIdentity } from 'node:tls'
import { Metadata } from '@grpc/grpc-js'
import { messageOf, type PlatformError } from '#base/error'
import type { Random } from '#base/port/random'
import type { RpcPeer } from '#contract/client/cluster/rpc'
import type { ServerCall } from '../grpc-call.ts'
import { type ClusterProtection, certificateName } from '../grpc-options.ts'
import { decodeHello, encodeHello, encodeSignedHello, type Hello } from '../wire/peer-codec.ts'
import { clientProof, macEquals, serverProof, socketTicket } from './handshake-mac.ts'
import { type PeerRegistry, refusal } from './peer-registry.ts'

export const HELLO_KEY = 'robustmq-hello-bin'
export const PROOF_KEY = 'robustmq-proof-bin'
export const NONCE_BYTES = 16

/** Limits on pending handshakes and on sessions. The least recently used is evicted and must repeat the handshake. */
const HANDSHAKES_MAX = 256
const SESSIONS_MAX = 1024

const OPERATOR: RpcPeer = Object.freeze({ nodeId: 0, bootEpoch: 0 })

/** Whether the caller is a node and not a CLI command. */
export const isNode = ({ peer }: Session): boolean => peer.nodeId !== OPERATOR.nodeId

interface PendingHandshake {
  readonly hello: Hello
  readonly proof: Buffer
  readonly ticket: Buffer
}

/** An authenticated connection. */
export interface Session {
  /** Node 0 is a CLI command. */
  readonly peer: RpcPeer
  readonly proof: Buffer
  /** The peer's advertised address; '' if it has none. */
  readonly address: string
  readonly protocol: number
  readonly programVersion: number
}

export class PeerAuthenticator {
  readonly #random: Random
  readonly #registry: PeerRegistry
  readonly #protection: ClusterProtection
  /** Indexed by remote address. */
  readonly #handshakes = new Map<string, PendingHandshake>()
  readonly #sessions = new Map<string, Session>()
  /** Sessions by unredeemed ticket. */
  readonly #tickets = new Map<string, Session>()

  constructor(random: Random, registry: PeerRegistry, protection: ClusterProtection) {
    this.#random = random
    this.#registry = registry
    this.#protection = protection
  }

  /** Validates the client's hello and returns this node's signed hello. Throws if the client is refused. */
  exchangeHellos(call: ServerCall): Buffer {
    const given = callerHello(call)
    const hello = decodeHello(given)
    const address = call.getPeer()
    const rejection = this.#registry.validateHello(hello, address) ?? this.#validateCertificate(call, hello)
    if (rejection !== undefined) throw rejection
    const own = encodeHello(this.#registry.hello(hello.node, this.#random.bytes(NONCE_BYTES)))
    const { secret } = this.#protection
    const handshake = { hello, proof: clientProof(secret, given, own), ticket: socketTicket(secret, given, own) }
    setLru(this.#handshakes, address, handshake, HANDSHAKES_MAX)
    return encodeSignedHello({ hello: own, seal: serverProof(secret, given, own) })
  }

  /** Verifies the proof for this connection's pending handshake and creates the session. */
  async prove(call: ServerCall): Promise<void> {
    const address = call.getPeer()
    const handshake = this.#handshakes.get(address)
    this.#handshakes.delete(address)
    if (handshake === undefined || !macEquals(handshake.proof, callerProof(call)))
      throw refusal('secret', `${address} does not have the secret of the cluster: set the same cluster.secret on all nodes`)
    const { hello, proof, ticket } = handshake
    // A caller admits before it proves, unless the hellos show a wrong disk; then this side refuses too.
    await this.#registry.admit(hello, true)
    const peer = hello.isOperator ? OPERATOR : { nodeId: hello.node, bootEpoch: hello.boot }
    const protocol = this.#registry.protocolWith(hello)
    const session = { peer, proof, address: hello.address, protocol, programVersion: hello.programVersion }
    setLru(this.#sessions, address, session, SESSIONS_MAX)
    setLru(this.#tickets, ticket.toString('hex'), session, SESSIONS_MAX)
  }

  /** Returns the current session that a ticket belongs to, if any. Tickets are single-use to prevent replay. */
  redeem(ticket: Buffer): Session | undefined {
    const key = ticket.toString('hex')
    const session = this.#tickets.get(key)
    this.#tickets.delete(key)
    return session !== undefined && this.#isValid(session) ? session : undefined
  }

  /** Undefined if the call is not authenticated, or the peer has since restarted or become outdated. */
  sessionOf(call: ServerCall): Session | undefined {
    const address = call.getPeer()
    const session = this.#sessions.get(address)
    if (session === undefined || !macEquals(session.proof, callerProof(call)) || !this.#isValid(session)) return undefined
    setLru(this.#sessions, address, session, SESSIONS_MAX)
    return session
  }

  /** The lowest protocol version among current sessions with nodes; 0 if there are none. */
  lowestProtocol(): number {
    const nodes = [...this.#sessions.values()].filter((session) => isNode(session) && this.#isValid(session))
    return nodes.length === 0 ? 0 : Math.min(...nodes.map(({ protocol }) => protocol))
  }

  isNewest({ peer }: Session): boolean {
    return this.#registry.isNewest(peer.nodeId, peer.bootEpoch)
  }

  /** Whether the cluster version has passed the node's program version since the handshake. */
  isOutdated(session: Session): boolean {
    return isNode(session) && !this.#registry.isRecentEnough(session.programVersion)
  }

  #isValid(session: Session): boolean {
    return this.isNewest(session) && !this.isOutdated(session)
  }

  #validateCertificate(call: ServerCall, { node }: Hello): PlatformError | undefined {
    if (this.#protection.tls === undefined) return undefined
    const certificate = call.getAuthContext().sslPeerCertificate
    const name = certificateName(node)
    const wrong = certificate === undefined ? new Error('there is none') : checkServerIdentity(name, certificate)
    return wrong === undefined
      ? undefined
      : refusal('secret', `the certificate of ${call.getPeer()} is not one for "${name}": ${messageOf(wrong)}`)
  }
}

const callerHello = (call: ServerCall): Buffer => binaryHeader(call, HELLO_KEY)

const callerProof = (call: ServerCall): Buffer => binaryHeader(call, PROOF_KEY)

/** The binary header `key`; empty if absent. */
export function binaryHeader({ metadata }: ServerCall, key: string): Buffer {
  const value = metadata.get(key)[0]
  return value instanceof Buffer ? value : Buffer.alloc(0)
}

export function metadataOf(key: string, value: Buffer): Metadata {
  const metadata = new Metadata()
  metadata.set(key, value)
  return metadata
}

/** Inserts an entry as the most recently used, and evicts the oldest beyond `max`. */
function setLru<T>(entries: Map<string, T>, key: string, value: T, max: number): void {
  entries.delete(key)
  entries.set(key, value)
  if (entries.size <= max) return
  for (const first of entries.keys()) {
    entries.delete(first)
    return
  }
}
