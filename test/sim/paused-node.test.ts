// SPDX-License-Identifier: Apache-2.0
// A node is paused for longer than its clients' keep alive, and their input reaches it in pieces afterwards.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generate, type Packet } from 'mqtt-packet'
import { PROTOCOLS } from '../../roles/compose/messaging.ts'
import { portOf } from './cluster/broker/broker-program.ts'
import { callRoute } from './operation/admin-client.ts'
import type { Endpoint } from './port/connection.ts'
import { TenantCluster } from './tenant-logs/tenant-cluster.ts'

const PAUSE_MS = 10_000
/** The rest of the input follows the pause by this much, as a retransmission does. */
const REST_DELAY_MS = 100

/** Connects with a will message and a keep alive of 5 s. */
async function connect({ nodes, run, host }: TenantCluster, clientId: string): Promise<Endpoint> {
  const will = { topic: 'wills', payload: JSON.stringify(clientId), qos: 1 } as const
  const accepted = new Promise<Endpoint>((resolve) =>
    nodes.network.connect(portOf(host.id), {
      opened: (endpoint) => {
        endpoint.write(generate({ cmd: 'connect', clientId, keepalive: 5, will }))
        return { onData: () => resolve(endpoint), onDrain() {}, onEnd() {}, onClose() {} }
      },
      refused: () => assert.fail('the node listens'),
    }),
  )
  return await run.finish(`${clientId} is accepted`, accepted)
}

test('M7: a client that sent PINGREQ and DISCONNECT during a pause of its node leaves no will message, and a silent one does', async () => {
  const cluster = await TenantCluster.start('a standalone node', [], undefined, { protocols: PROTOCOLS })
  const { world, host } = cluster
  const leaving = await connect(cluster, 'leaving')
  await connect(cluster, 'silent')
  const input = Buffer.concat(([{ cmd: 'pingreq' }, { cmd: 'disconnect' }] satisfies Packet[]).map((packet) => generate(packet)))

  host.pause(PAUSE_MS)
  leaving.write(input.subarray(0, 1))
  await world.runFor(PAUSE_MS + REST_DELAY_MS)
  leaving.write(input.subarray(1))
  await world.runFor(3_000)

  const query = { topic: 'wills', from: 'earliest' }
  const { data } = await cluster.on(host, () => callRoute<{ data: { payload: unknown }[] }>(host, 'GET /messages', { query }))
  assert.deepEqual(
    data.map(({ payload }) => payload),
    ['"silent"'],
  )
})
