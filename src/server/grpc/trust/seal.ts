// SPDX-License-Identifier: Apache-2.0
// HMAC proofs that a node knows the cluster secret, which is never sent. Each proof covers both hellos and their nonces, so it is
// valid for one handshake. This authenticates peers but does not protect traffic from tampering; that requires TLS.
import { createHmac, timingSafeEqual } from 'node:crypto'

/** Sent by the server with its hello. */
export const sealOfCalled = (secret: string, caller: Buffer, called: Buffer): Buffer => seal(secret, 'called', caller, called)

/** Sent by the client with every call on the connection. */
export const sealOfCaller = (secret: string, caller: Buffer, called: Buffer): Buffer => seal(secret, 'caller', caller, called)

/** Presented once by the client, to attach a dedicated socket to the session. */
export const sealOfSocket = (secret: string, caller: Buffer, called: Buffer): Buffer => seal(secret, 'socket', caller, called)

/** Compares in constant time. */
export const isSeal = (expected: Buffer, given: Buffer): boolean => expected.length === given.length && timingSafeEqual(expected, given)

function seal(secret: string, purpose: string, caller: Buffer, called: Buffer): Buffer {
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(caller.length)
  return createHmac('sha256', secret).update(`robustmq ${purpose}\n`).update(length).update(caller).update(called).digest()
}
