// SPDX-License-Identifier: Apache-2.0
// Runs `robustmq import`, and connects the clients that compare its result with the original.
import assert from 'node:assert/strict'
import mqtt, { type IClientOptions, type IPublishPacket } from 'mqtt'
import { ServerProcess, type TestScope } from '../server-process.ts'

export async function runImport(expectedCode: number, ...words: readonly string[]): Promise<ServerProcess> {
  const command = await ServerProcess.run(['import', ...words])
  assert.equal(await command.exited, expectedCode, command.stderr)
  return command
}

/** Rejects if the broker refuses the client. */
export async function connect(context: TestScope, options: IClientOptions) {
  const client = mqtt.connect({ host: '127.0.0.1', protocolVersion: 5, reconnectPeriod: 0, ...options })
  const packets: IPublishPacket[] = []
  client.on('message', (_topic, _payload, packet) => packets.push(packet))
  context.after(() => void client.end(true))
  await new Promise((resolve, reject) =>
    client
      .on('connect', resolve)
      .on('error', reject)
      .on('close', () => reject(new Error('closed'))),
  )
  return { client, packets, received: () => packets.map(({ topic, payload }) => `${topic} ${payload}`).sort() }
}

export const succeeds = (attempt: Promise<unknown>): Promise<boolean> =>
  attempt.then(
    () => true,
    () => false,
  )

/** MOSQUITTO_SEED=n generates other files. */
export const SEED = Number(process.env['MOSQUITTO_SEED'] ?? 1)
