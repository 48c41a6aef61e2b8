// SPDX-License-Identifier: Apache-2.0
// The exports that depend on the gRPC library. Other layers get them from `loadGrpc`.
export { serveGrpc } from './channel-server.ts'
export { createClusterGrpc } from './cluster-grpc.ts'
export { checkClusterTls } from './grpc-options.ts'
export { createOperatorClient } from './operator-client.ts'
export { generateJoinToken, JoinRequest } from './trust/join-service.ts'
