// SPDX-License-Identifier: Apache-2.0
// Conventions shared by the gRPC client and server: messages are raw bytes, and all methods are in one package.
import type { ServerDuplexStream } from '@grpc/grpc-js'

/** Every call is registered as bidirectional. Its handler enforces the actual call type. */
export type ServerCall = ServerDuplexStream<Buffer, Buffer>

/** `call` is 'Service/method'. */
export const pathOf = (call: string): string => `/robustmq.${call}`

export const asIs = (bytes: Buffer): Buffer => bytes

/** The encoding of the message `Empty`. */
export const NO_BYTES = Buffer.alloc(0)
