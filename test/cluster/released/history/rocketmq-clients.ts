// SPDX-License-Identifier: Apache-2.0
// A RocketMQ producer and consumer groups that report to a ledger.
import assert from 'node:assert/strict'
import { AckMessageRequest } from '#contract/proto/generated/rocketmq'
import { messageOf, RocketmqWireClient, withToken } from '../../rocketmq/wire-client.ts'
import type { Backlog, Endpoint } from './endpoint.ts'
import { backlogOf, type Ledger, type Message } from './ledger.ts'

const BATCH_SIZE = 32
const INVISIBLE_MS = 3_600_000

type Headers = ReturnType<typeof withToken> | undefined

async function withClient(at: Endpoint, work: (client: RocketmqWireClient, headers: Headers) => Promise<void>): Promise<void> {
  const client = new RocketmqWireClient(at.scope, `127.0.0.1:${at.rocketmq}`)
  await work(client, at.login && withToken(at.login.userName, at.login.password))
  client.session.destroy()
}

/** A message's sequence is its message group. */
export const sendRocketmq = (at: Endpoint, messages: readonly Message[]): Promise<void> =>
  withClient(at, async (client, headers) => {
    const encoded = messages.map(({ topic, payload, sequence }) =>
      messageOf(topic, payload, sequence === undefined ? {} : { messageGroup: sequence }),
    )
    assert.equal((await client.send(encoded, headers)).status.message, 'OK')
  })

/** Only message groups have an order. */
export function rocketmqGroup(ledger: Ledger, group: string, topic: string, selects: (message: Message) => boolean): Backlog {
  const inbox = ledger.inbox(`RocketMQ group ${group} on ${topic}`, {
    ...backlogOf(selects),
    sequencesOf: ({ source, sequence }) => (source === 'rocketmq' ? [sequence] : []),
  })
  const poll = async (client: RocketmqWireClient, headers: Headers): Promise<void> => {
    const messages = await client.poll({ group, topic }, BATCH_SIZE, INVISIBLE_MS, headers)
    if (messages.length === 0) return
    for (const { body } of messages) inbox.receive(body)
    const entries = messages.map(({ systemProperties }) => systemProperties)
    const request = AckMessageRequest.encode({ group: { name: group }, topic: { name: topic }, entries })
    assert.equal((await client.status('AckMessage', request, headers)).message, 'OK')
  }
  const read = (at: Endpoint) => withClient(at, (client, headers) => inbox.catchUp(() => poll(client, headers)))
  return { create: read, read }
}
