// SPDX-License-Identifier: Apache-2.0
// HMAC proofs that a node knows the cluster secret, which is never sent. Each proof covers both hellos and their nonces, so it is
// valid for one handshake. This authenticates peers but does not protect traffic from tampering; that requires TLS.
import { createHmac, timingSafeEqual } from 'node:crypto'

/** Sent by the server with its hello. */
export const serverProof = (secret: string, clientHello: Buffer, serverHello: Buffer): Buffer =>
  handshakeMac(secret, 'called', clientHello, serverHello)

/** Sent by the client with every call on the connection. */
export const clientProof = (secret: string, clientHello: Buffer, serverHello: Buffer): Buffer =>
  handshakeMac(secret, 'caller', clientHello, serverHello)

/** Presented once by the client, to attach a dedicated socket to the session. */
export const socketTicket = (secret: string, clientHello: Buffer, serverHello: Buffer): Buffer =>
  handshakeMac(secret, 'socket', clientHello, serverHello)

/** Compares in constant time. */
export const macEquals = (expected: Buffer, given: Buffer): boolean => expected.length === given.length && timingSafeEqual(expected, given)

function handshakeMac(secret: string, purpose: string, clientHello: Buffer, serverHello: Buffer): Buffer {
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(clientHello.length)
  return createHmac('sha256', secret).update(`robustmq ${purpose}\n`).update(length).update(clientHello).update(serverHello).digest()
}
