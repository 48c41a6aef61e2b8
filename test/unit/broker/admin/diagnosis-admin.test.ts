// SPDX-License-Identifier: Apache-2.0
// "Why no messages?": each test sets up one cause and checks the node's diagnosis.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode } from './admin-node.ts'

interface Diagnosis {
  readonly data: readonly { readonly kind: string; readonly code: string; readonly text: string }[]
  readonly meta: { readonly delivers: boolean }
}

const node = new AdminNode()

const diagnose = (clientId: string, topic: string): Promise<Diagnosis> =>
  node.get(`/diagnosis?clientId=${encodeURIComponent(clientId)}&topic=${encodeURIComponent(topic)}`)

/** Returns the single diagnosed cause as a string. */
async function causeOf(clientId: string, topic: string): Promise<string> {
  const { data, meta } = await diagnose(clientId, topic)
  const causes = data.filter(({ kind }) => kind === 'cause').map(({ code, text }) => `${code}: ${text}`)
  assert.equal(causes.length, 1, JSON.stringify(data))
  assert.equal(meta.delivers, false)
  return causes[0] ?? ''
}

it('reports no problem for a client that receives its messages', async () => {
  const client = await node.connect('display')
  await client.subscribeAsync('plant/#', { qos: 1 })
  await client.publishAsync('plant/line1', 'x', { qos: 1 })
  const { data, meta } = await diagnose('display', 'plant/line1')
  assert.ok(meta.delivers)
  assert.deepEqual(
    data.map(({ code }) => code),
    ['connected', 'subscribed', 'published'],
  )
})

it('names the rule that denies a subscription', async () => {
  const rule = JSON.stringify({ permission: 'deny', action: 'subscribe', topics: ['secret/#'], clientIds: ['curious'] })
  assert.equal((await node.request('/rules/no-secrets', { method: 'PUT', body: rule })).status, 204)
  const client = await node.connect('curious')
  await client.subscribeAsync('+/line1').catch(() => undefined)
  await client.publishAsync('secret/line1', 'x', { qos: 1 })
  assert.match(await causeOf('curious', 'secret/line1'), /^denied: .*'\+\/line1': rule 'no-secrets' denies it/)
})

it('names the subscription that nearly matches', async () => {
  const client = await node.connect('narrow')
  await client.subscribeAsync(['hall/+', 'Yard/gate', 'Yard/door '])
  for (const topic of ['hall/a/b', 'yard/gate', 'yard/door']) await client.publishAsync(topic, 'x', { qos: 1 })
  assert.match(await causeOf('narrow', 'hall/a/b'), /^filter-differs: .*'hall\/\+'.* by its levels/)
  assert.match(await causeOf('narrow', 'yard/gate'), /^filter-differs: .*'Yard\/gate'.* in upper and lower case\.$/)
  assert.match(await causeOf('narrow', 'yard/door'), /^filter-differs: .*case and by blanks\.$/)
})

it('detects a client that does not acknowledge its messages', async () => {
  const client = await node.connect('stuck', { properties: { receiveMaximum: 2 } })
  client.handleMessage = () => undefined
  await client.subscribeAsync('jobs', { qos: 1 })
  const publisher = await node.connect('publisher')
  for (let at = 0; at < 5; at++) await publisher.publishAsync('jobs', String(at), { qos: 1 })
  assert.match(await causeOf('stuck', 'jobs'), /^window-full: .*is full with 2 messages/)
})

it('reports an expired session, even after the client reconnects without its subscriptions', async () => {
  const persistent = { clean: false, properties: { sessionExpiryInterval: 3 } }
  const client = await node.connect('sleeper', persistent)
  await client.subscribeAsync('news', { qos: 1 })
  await client.publishAsync('news', 'x', { qos: 1 })
  await client.endAsync()
  let last = ''
  while ((await node.request('/sessions/sleeper')).status !== 404) last = (await diagnose('sleeper', 'news')).data[0]?.code ?? ''
  assert.equal(last, 'away')
  assert.match(await causeOf('sleeper', 'news'), /^session-expired: /)
  await node.connect('sleeper', persistent)
  const codes = (await diagnose('sleeper', 'news')).data.map(({ code }) => code)
  assert.deepEqual(codes.slice(0, 2), ['session-expired', 'no-subscription'])
})

it('finds the topic to which the messages go instead', async () => {
  const client = await node.connect('kitchen')
  await client.subscribeAsync(['home/kitchen', 'home/garden'], { qos: 1 })
  await client.publishAsync('/home/Kitchen', 'x', { qos: 1 })
  assert.match(await causeOf('kitchen', 'home/kitchen'), /^topic-differs: .*'\/home\/Kitchen'.*case and by a slash at the beginning/)

  const timer = setInterval(() => client.publish('Home/garden', 'not stored', { qos: 0 }), 50)
  try {
    assert.match(await causeOf('kitchen', 'home/garden'), /^topic-differs: .*'Home\/garden'/)
  } finally {
    clearInterval(timer)
  }
})

it('reports an unknown client, and rejects a filter given as the topic', async () => {
  assert.match(await causeOf('nobody', 'plant/line1'), /^unknown-client: /)
  assert.equal((await node.request('/diagnosis?clientId=a&topic=plant/%23')).status, 400)
})
