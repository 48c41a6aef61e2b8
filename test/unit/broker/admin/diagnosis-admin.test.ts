// SPDX-License-Identifier: Apache-2.0
// "Why no messages?": each test sets up one cause and checks the node's diagnosis.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { eventually, until } from '../../../cluster/eventually.ts'
import { AdminNode } from './admin-node.ts'

interface Diagnosis {
  readonly data: readonly { readonly kind: string; readonly code: string; readonly text: string }[]
  readonly meta: { readonly delivers: boolean }
}

const node = new AdminNode()

const diagnose = (clientId: string, topic: string, seconds = 0): Promise<Diagnosis> =>
  node.get(`/diagnosis?clientId=${encodeURIComponent(clientId)}&topic=${encodeURIComponent(topic)}&seconds=${seconds}`)

/** Returns the single diagnosed cause as a string. */
async function causeOf(clientId: string, topic: string, seconds = 0): Promise<string> {
  const { data, meta } = await diagnose(clientId, topic, seconds)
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

const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }

async function change(method: string, path: string, body?: object): Promise<void> {
  const response = await node.request(path, { method, ...(body && { body: JSON.stringify(body) }) })
  assert.ok(response.ok, await response.text())
}

const deny = (clientId: string, rule: object) =>
  change('PUT', `/rules/${clientId}`, { permission: 'deny', action: 'subscribe', clientIds: [clientId], ...rule })

/** Leaves an offline session with one QoS 1 subscription. */
async function leaveSession(clientId: string, filter: string): Promise<void> {
  const client = await node.connect(clientId, PERSISTENT)
  await client.subscribeAsync(filter, { qos: 1 })
  await client.endAsync()
  await until(async () => !(await node.get<{ connected: boolean }>(`/sessions/${clientId}`)).connected)
}

const textsOf = async (clientId: string, topic: string): Promise<string> =>
  (await diagnose(clientId, topic)).data.map(({ kind, code, text }) => `${kind} ${code}: ${text}`).join('\n')

it('names the rule that denies the stored subscription of a session, offline and resumed', async () => {
  await leaveSession('resumed', 'vault/#')
  await deny('resumed', { topics: ['vault/#'] })
  assert.match(await textsOf('resumed', 'vault/a'), /^cause denied: .*'vault\/#': rule 'resumed' denies it/m)
  await node.connect('resumed', PERSISTENT)
  assert.match(await causeOf('resumed', 'vault/a'), /^denied: .*'vault\/#': rule 'resumed' denies it/)
})

it('checks a refused subscription at the QoS that it asked for', async () => {
  await deny('eager', { topics: ['cellar/#'], qos: [1, 2] })
  const client = await node.connect('eager')
  assert.match(JSON.stringify(await diagnose('eager', 'cellar/a')), /may not use QoS 1, 2, because of rule 'eager'/)
  await assert.rejects(client.subscribeAsync('cellar/#', { qos: 1 }))
  assert.match(await causeOf('eager', 'cellar/a'), /^denied: .*at QoS 1 to 'cellar\/#': rule 'eager' denies it/)
  await change('DELETE', '/rules/eager')
  assert.match(await causeOf('eager', 'cellar/a'), /^denied: .*The current ACL allows it/)
})

it('names the rule that withholds one topic from an accepted subscription', async (context) => {
  await change('PATCH', '/config', { values: { 'security.denied_subscribe': 'filter' } })
  context.after(() => change('PATCH', '/config', { values: { 'security.denied_subscribe': 'reject' } }))
  await deny('filtered', { topics: ['attic/private'] })
  const client = await node.connect('filtered')
  await eventually(() => client.subscribeAsync('attic/#', { qos: 1 }))
  assert.match(await causeOf('filtered', 'attic/private'), /^denied: .*'attic\/#' at QoS 1 does not get this topic: rule 'filtered'/)
  assert.ok((await diagnose('filtered', 'attic/public')).meta.delivers)
})

it('counts the backlog of a shared subscription whose member is offline', async () => {
  await leaveSession('worker', '$share/crew/tasks/#')
  const publisher = await node.connect('foreman')
  for (let at = 0; at < 5; at++) await publisher.publishAsync('tasks/paint', String(at), { qos: 1 })
  assert.match(await causeOf('worker', 'tasks/paint'), /and 5 messages are queued for its shared subscription '\$share\/crew\/tasks\/#'\.$/)
})

it('says that an operator deleted a session, whether it was offline or connected', async () => {
  await leaveSession('retired', 'memos')
  await node.connect('dismissed', PERSISTENT)
  for (const clientId of ['retired', 'dismissed']) {
    await change('DELETE', `/sessions/${clientId}`)
    assert.match(await causeOf(clientId, 'memos'), /^session-deleted: An operator deleted/)
  }
})

it('reports a ban while it is in force, and its refusals as past events afterwards', async () => {
  await change('POST', '/bans', { kind: 'client-id', value: 'outcast', reason: 'floods' })
  await assert.rejects(node.connect('outcast'))
  assert.match(await textsOf('outcast', 'memos'), /^cause banned: .*client id 'outcast'\. Reason: floods$/m)
  await change('DELETE', '/bans/client-id/outcast')
  const texts = await textsOf('outcast', 'memos')
  assert.match(texts, /^hint was-refused: Past event: .*banned/m)
  assert.doesNotMatch(texts, /^cause.*banned/m)
})

it("stops reporting a publisher's refusal once the ACL allows it", async () => {
  await deny('muted', { action: 'publish', topics: ['radio'] })
  await (await node.connect('listener')).subscribeAsync('radio')
  await assert.rejects((await node.connect('muted')).publishAsync('radio', 'x', { qos: 1 }))
  assert.match(await causeOf('listener', 'radio'), /^publish-refused: /)
  await change('DELETE', '/rules/muted')
  assert.ok((await diagnose('listener', 'radio')).meta.delivers)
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
  while ((await node.request('/sessions/sleeper')).status !== 404) last = (await diagnose('sleeper', 'news', 1)).data[0]?.code ?? ''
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
    assert.match(await causeOf('kitchen', 'home/garden', 1), /^topic-differs: .*'Home\/garden'/)
  } finally {
    clearInterval(timer)
  }
})

it('reports an unknown client, and rejects a filter given as the topic', async () => {
  assert.match(await causeOf('nobody', 'plant/line1'), /^unknown-client: /)
  assert.equal((await node.request('/diagnosis?clientId=a&topic=plant/%23')).status, 400)
})
