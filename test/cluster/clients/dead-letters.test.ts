// SPDX-License-Identifier: Apache-2.0
// Dead letters are replayed once the sink accepts them, even after a crash.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, type DeadLetter, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

interface Arrived {
  readonly id: string
  readonly topic: string
  readonly payload: unknown
  readonly time: string
  readonly qos: number
}

test('dead letters are replayed through the connector, and removed once the sink accepts them', async (context) => {
  const arrived: Arrived[] = []
  const refused = new Set<unknown>()
  let refuses = (payload: unknown): boolean => typeof payload !== 'number'
  const service = createServer((request, response) => {
    void json(request).then((body) => {
      const record = body as Arrived
      if (refuses(record.payload)) {
        refused.add(record.payload)
        return response.writeHead(422).end(`no number: ${record.payload}`)
      }
      arrived.push(record)
      return response.end()
    })
  })
  service.listen(0, '127.0.0.1')
  await once(service, 'listening')
  context.after(() => {
    service.close()
    service.closeAllConnections()
  })
  const options = { directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`], context }
  const node = await ServerProcess.start(options)
  let api = await ConnectorApi.login(node.httpPort)
  const untilLetters = (isSo: (letters: readonly DeadLetter[]) => boolean): Promise<readonly DeadLetter[]> =>
    eventually(async () => {
      const letters = await api.deadLetters('hook')
      assert.ok(isSo(letters), `the dead letters are ${JSON.stringify(letters)}`)
      return letters
    })
  const payloads = (letters: readonly DeadLetter[]): readonly string[] => letters.map(({ payload }) => payload)

  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`
  await api.set('hook', { type: 'http', filter: 'plant/#', url })
  const client = await connectAsync({ host: '127.0.0.1', port: node.port, protocolVersion: 5 })
  const userProperties = { unit: 'C' }
  for (const payload of ['1', 'a', 'b', 'c', '2']) await client.publishAsync('plant/1', payload, { qos: 2, properties: { userProperties } })
  await client.endAsync()
  // The sink must accept the last message before its behaviour changes, or that message is dead-lettered too.
  const letters = await untilLetters(({ length }) => length === 3 && arrived.length === 2)
  assert.deepEqual(payloads(letters), ['c', 'b', 'a'])
  assert.equal(letters[0]?.reason, '422 no number: c')

  // Dead letters that are refused again stay unchanged.
  refuses = (payload) => payload !== 'b'
  refused.clear()
  assert.equal(await api.replay('hook'), 3)
  await untilLetters((left) => refused.has('a') && refused.has('c') && payloads(left).join() === 'c,a')

  refuses = () => false
  assert.equal(await api.replay('hook', 'none'), 0)
  assert.equal(await api.replay('hook', letters[2]?.id), 1)
  assert.deepEqual(payloads(await untilLetters(({ length }) => length === 1)), ['c'])
  await node.kill()
  api = await ConnectorApi.login((await ServerProcess.start(options)).httpPort)
  await api.until('hook', ({ state }) => state === 'running')
  assert.deepEqual(payloads(await api.deadLetters('hook')), ['c'])
  assert.equal(await api.replay('hook'), 1)
  await untilLetters(({ length }) => length === 0)

  // The crash may have caused duplicates.
  const ids = new Set(letters.map(({ id }) => id))
  const replayed = arrived.filter(({ id }) => ids.delete(id))
  assert.deepEqual(
    replayed.map(({ payload }) => payload),
    ['b', 'a', 'c'],
  )
  const [first] = arrived
  for (const record of replayed) {
    const { payload, id, time, ...others } = record
    assert.deepEqual(others, { topic: 'plant/1', qos: 2, retain: false, properties: [['unit', 'C']] })
    assert.ok(time >= String(first?.time) && Date.parse(time) - Date.parse(String(first?.time)) < 60_000)
  }
})
