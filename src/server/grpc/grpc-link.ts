// SPDX-License-Identifier: Apache-2.0
// A mutually authenticated connection to one incarnation of a node. A closed link is never reopened.
import { type CallOptions, Client, type ClientReadableStream, type Metadata, type ServiceError } from '@grpc/grpc-js'
import type { NodeAddress } from '#base/config/key'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasAssignedId } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Random } from '#base/port/random'
import type { RpcPeer } from '#contract/client/cluster/rpc'
import { asIs, NO_BYTES, pathOf } from './grpc-call.ts'
import { type ClusterProtection, channelCredentials, channelOptions } from './grpc-options.ts'
import { clientProof, macEquals, serverProof, socketTicket } from './trust/handshake-mac.ts'
import { HELLO_KEY, metadataOf, NONCE_BYTES, PROOF_KEY } from './trust/peer-authenticator.ts'
import { type PeerRegistry, refusal, refusalReasonOf } from './trust/peer-registry.ts'
import { GrpcClientWire } from './wire/grpc-wire.ts'
import { decodeHello, decodeSignedHello, encodeHello, type Hello } from './wire/peer-codec.ts'
import { connectStreamSocket } from './wire/socket-handshake.ts'
import { SocketWire, type SocketWireOptions } from './wire/socket-wire.ts'
import { brokenStream, failureOf, refusalOf } from './wire/status.ts'
import type { ClientWire } from './wire/wire.ts'

/** Timeout for each of the two handshake steps. The first includes connecting. */
const HANDSHAKE_MS = 5000

export interface LinkPorts {
  readonly clock: Clock
  readonly random: Random
}

export interface LinkOptions {
  readonly protection: ClusterProtection
  /** Applies in both directions. */
  readonly messageBytesMax: number
  readonly directSocket: SocketWireOptions['directSocket']
}

/** Opens a dedicated socket to the same process. Resolves with undefined on failure. */
type OpenSocket = (call: string) => Promise<ClientWire | undefined>

export class GrpcLink {
  readonly peer: RpcPeer
  readonly #client: Client
  readonly #metadata: Metadata
  readonly #openSocket: OpenSocket
  #isClosed = false

  /** Rejects with `unreachable`, or with `refusedByPeer` whichever side refuses. */
  static async open(ports: LinkPorts, registry: PeerRegistry, to: NodeId, address: string, options: LinkOptions): Promise<GrpcLink> {
    const { protection, messageBytesMax, directSocket } = options
    const client = new Client(address, channelCredentials(protection), channelOptions(messageBytesMax, to, protection))
    let isAuthenticated = false
    try {
      const { called: serverHello, proof, ticket } = await exchangeHellos(ports, registry, client, to, address, protection)
      isAuthenticated = true
      const metadata = metadataOf(PROOF_KEY, proof)
      const reached = await prove(ports.clock, client, metadata)
      const openSocket: OpenSocket = async (call) => {
        const socket = await connectStreamSocket(ports.clock, { node: to, address: reached, tls: protection.tls }, { ticket, call })
        const broken = (reason: string): PlatformError => brokenStream(to, call, reason)
        return socket && new SocketWire(socket, ports.clock, { messageBytesMax, directSocket, broken })
      }
      const peer = { nodeId: serverHello.node, bootEpoch: serverHello.boot }
      return new GrpcLink(client, metadata, peer, openSocket)
    } catch (error) {
      client.close()
      throw isPlatformError(error) ? error : openFailure(to, address, error as ServiceError, isAuthenticated)
    }
  }

  private constructor(client: Client, metadata: Metadata, peer: RpcPeer, openSocket: OpenSocket) {
    this.#openSocket = openSocket
    this.#client = client
    this.#metadata = metadata
    this.peer = peer
  }

  /** Rejects with the error of gRPC, or with `unreachable` when the link was closed meanwhile. */
  async unary(call: string, request: Buffer, deadlineAt: Date): Promise<Buffer> {
    this.#requireOpen()
    return unary(this.#client, call, request, this.#metadata, { deadline: deadlineAt })
  }

  /** Throws `unreachable` when the link was closed meanwhile. */
  serverStream(call: string, request: Buffer): ClientReadableStream<Buffer> {
    this.#requireOpen()
    return this.#client.makeServerStreamRequest(pathOf(call), asIs, asIs, request, this.#metadata)
  }

  /** Consumes the link to open one long-lived stream. Prefers a dedicated socket and falls back to gRPC, as behind an HTTP/2 proxy. */
  async wire(call: string): Promise<ClientWire> {
    const { nodeId } = this.peer
    const wire = await this.#openSocket(call)
    if (wire !== undefined) {
      this.close()
      return wire
    }
    this.#requireOpen()
    const stream = this.#client.makeBidiStreamRequest(pathOf(call), asIs, asIs, this.#metadata).once('status', () => this.close())
    return new GrpcClientWire(stream, (status) => refusalOf(nodeId, call, status) ?? brokenStream(nodeId, call, status.details))
  }

  /** Does not cancel calls and streams in flight; their owners end them. */
  close(): void {
    this.#isClosed = true
    this.#client.close()
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new PlatformError(ERROR_CODES.unreachable, `the connection to node ${this.peer.nodeId} was closed`)
  }
}

/** Makes one call without a handshake, carrying only a header. Rejects with the peer's error or with `unreachable`. */
export async function callOnce(
  clock: Clock,
  client: Client,
  { node, address }: NodeAddress,
  call: string,
  header: Metadata,
): Promise<Buffer> {
  try {
    return await unary(client, call, NO_BYTES, header, { deadline: deadline(clock, HANDSHAKE_MS) })
  } catch (error) {
    throw isPlatformError(error) ? error : openFailure(node, address, error as ServiceError, true)
  }
}

/** gRPC deadlines are absolute wall-clock times. */
export const deadline = (clock: Clock, durationMs: number): Date => new Date(clock.realtime() + durationMs)

interface Handshake {
  readonly called: Hello
  readonly proof: Buffer
  readonly ticket: Buffer
}

async function exchangeHellos(
  { clock, random }: LinkPorts,
  registry: PeerRegistry,
  client: Client,
  to: NodeId,
  address: string,
  { secret }: ClusterProtection,
): Promise<Handshake> {
  const own = encodeHello(registry.hello(to, random.bytes(NONCE_BYTES)))
  const response = await unary(client, 'Peer/Meet', NO_BYTES, metadataOf(HELLO_KEY, own), { deadline: deadline(clock, HANDSHAKE_MS) })
  const { hello, seal } = decodeSignedHello(response)
  const serverHello = decodeHello(hello)
  const rejection = registry.validateHello(serverHello, address)
  if (rejection !== undefined) throw rejection
  if (serverHello.node !== to)
    throw refusal('node', `${address} is node ${serverHello.node}, not node ${to}: correct the addresses in meta_addrs, or node_id`)
  if (!macEquals(serverProof(secret, own, hello), seal))
    throw refusal('secret', `node ${to} (${address}) does not have the secret of the cluster: set the same cluster.secret on all nodes`)
  const proof = clientProof(secret, own, hello)
  try {
    await registry.admit(serverHello)
  } catch (error) {
    // The other node acts on our evidence only once we are authenticated, and one with a wrong disk may never call us.
    if (isPlatformError(error) && refusalReasonOf(error) === 'disk' && serverHello.evidence !== undefined)
      await Promise.allSettled([prove(clock, client, metadataOf(PROOF_KEY, proof))])
    throw error
  }
  return { called: serverHello, proof, ticket: socketTicket(secret, own, hello) }
}

/** Resolves with the 'ip:port' that responded, since a host name may resolve to several. */
function prove(clock: Clock, client: Client, metadata: Metadata): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { deadline: deadline(clock, HANDSHAKE_MS) }
    const call = client.makeUnaryRequest(pathOf('Peer/Prove'), asIs, asIs, NO_BYTES, metadata, options, (error) =>
      error === null ? resolve(call.getPeer()) : reject(error),
    )
  })
}

/** Error details from a peer that is not yet authenticated are dropped, so that they cannot make this node stop. */
function openFailure(to: NodeId, address: string, cause: ServiceError, isAuthenticated: boolean): PlatformError {
  const failure = failureOf(cause)
  // Containers inherit each other's addresses: the node is down or has moved, and nothing is misconfigured.
  if (failure !== undefined && hasAssignedId(to) && refusalReasonOf(failure) === 'node')
    return new PlatformError(ERROR_CODES.unreachable, `cannot reach node ${to}: another node now has its last address, ${address}`, {
      detail: { node: to, address },
    })
  if (failure !== undefined) return isAuthenticated ? failure : new PlatformError(failure.code, failure.message)
  const text = `cannot reach node ${to} at ${address}: ${REASON.exec(cause.details)?.[1] ?? cause.details}`
  return new PlatformError(ERROR_CODES.unreachable, text, { detail: { node: to, address, isRefused: REFUSED.test(cause.details) }, cause })
}

/** Extracts the underlying cause from a grpc-js error message. */
const REASON = /Last error: (?:Error: )?(.+?)\.? Resolution note:/
const REFUSED = /\bECONNREFUSED\b/

function unary(client: Client, call: string, request: Buffer, metadata: Metadata, options: CallOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(pathOf(call), asIs, asIs, request, metadata, options, (error, response) => {
      if (error === null && response !== undefined) resolve(response)
      else reject(error ?? new PlatformError(ERROR_CODES.internal, `the call ${call} returned no response`))
    })
  })
}
