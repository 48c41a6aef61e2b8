// SPDX-License-Identifier: Apache-2.0
// A round-robin TCP load balancer without health checks.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import type { TestScope } from './server-process.ts'

/** Resolves with the balancer's port. */
export async function openBalancer(context: TestScope, ports: readonly number[]): Promise<number> {
  let count = 0
  const server = createServer((client) => {
    const node = connect(ports[count++ % ports.length] as number, '127.0.0.1')
    for (const [from, to] of [
      [client, node],
      [node, client],
    ] as const)
      from
        .on('error', () => {})
        .on('close', () => to.destroy())
        .pipe(to)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => void server.close())
  return (server.address() as AddressInfo).port
}
