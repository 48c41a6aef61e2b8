// SPDX-License-Identifier: Apache-2.0
// A proxy that makes a current broker look like an older one, by refusing the protocol levels that the older one does not know.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import type { TestScope } from '../server-process.ts'

/** The protocol levels that each kind of broker refuses. 0x80 is the bridge bit. */
const REFUSED_LEVELS = { current: [], '3.1.1': [5], '3.1.1 without the bridge bit': [5, 0x83, 0x84] } satisfies Record<string, number[]>
const UNACCEPTABLE_VERSION = Buffer.of(0x20, 2, 0, 1)

export type RemoteKind = keyof typeof REFUSED_LEVELS
export const REMOTE_KINDS = Object.keys(REFUSED_LEVELS) as readonly RemoteKind[]

/** Resolves with the proxy's port. Connections wait for `opened`. */
export async function frontOf(context: TestScope, target: number, kind: RemoteKind, opened?: Promise<void>): Promise<number> {
  const listener = createServer({ noDelay: true }, (client) => {
    client.on('error', () => undefined)
    context.after(() => void client.destroy())
    const forward = async (packet: Buffer): Promise<void> => {
      client.pause()
      await opened
      const name = packet.indexOf('MQ')
      const level = packet[name + packet.readUInt16BE(name - 2)]
      if (REFUSED_LEVELS[kind].some((refused) => refused === level)) {
        client.end(UNACCEPTABLE_VERSION).resume()
        return
      }
      const server = connect({ port: target, host: '127.0.0.1', noDelay: true }).on('error', () => client.destroy())
      server.write(packet)
      client.on('close', () => server.destroySoon())
      client.pipe(server).pipe(client)
    }
    client.once('data', (packet: Buffer) => void forward(packet))
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  context.after(() => void listener.close())
  return (listener.address() as AddressInfo).port
}
