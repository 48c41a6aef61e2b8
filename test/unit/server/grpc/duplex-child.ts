// SPDX-License-Identifier: Apache-2.0
// A node in a child process, for tests to kill. It greets node 2 at the given address, and echoes what it receives.
import { Side } from '../../../suite/duplex.ts'
import { GrpcTestNode } from './grpc-test-node.ts'

const [, , address = ''] = process.argv
const node = await GrpcTestNode.start({ after: () => undefined }, { nodeId: 4 })
const echo = new Side((frame, { stream }) => void stream?.write(frame))
node.server.register('Test', { unary: new Map(), serverStream: new Map(), duplex: new Map([['talk', echo.open]]) })
node.knows({ nodeId: 2, address })
node.client.duplex(2, 'Test/talk', new Side()).write(Buffer.from('hello'))
process.send?.(node.address)
