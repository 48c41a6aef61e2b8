// SPDX-License-Identifier: Apache-2.0
// The audit log of one node, as its manual page describes it.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ALTER_CLIENT_QUOTAS } from '../../../src/protocol/kafka/quota/quota-services.ts'
import { CREATE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/protocol/kafka/security/scram-services.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { type AuditEntry, auditEntries, summariesOf } from '../audit-entries.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const PASSWORD = ADMIN_PASSWORD_SETTING.replace(/.*=/, '')
const CONFIG = '[kafka]\ncluster_admins = ["ANONYMOUS"]\nauto_create_topics = true\n'

async function run(...words: readonly string[]): Promise<string> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
  return command.stdout
}

test('the audit log of a node', async (context) => {
  const settings = [ADMIN_PASSWORD_SETTING]
  const { process: node, kafkaPort, directory } = await startKafkaNode(context, { settings, config: CONFIG })
  const ctl = (...words: readonly string[]) => run('ctl', ...words, '--set', `http_port=${node.httpPort}`, '--set', ADMIN_PASSWORD_SETTING)
  const change = async (method: string, path: string, body?: unknown): Promise<void> => {
    const { status, body: reply } = await adminCall(node, method, path, body)
    assert.ok(status < 300, JSON.stringify(reply))
  }
  const newest = async (query: string): Promise<AuditEntry> => (await auditEntries(node, query))[0] ?? assert.fail(`no entry has ${query}`)
  const anonymous = (path: string, init: RequestInit) => fetch(`http://127.0.0.1:${node.httpPort}/api/v1${path}`, init)

  await context.test('a change has its caller, and the old and new settings', async () => {
    await change('POST', '/operators', { username: 'vera', password: 'the first secret', role: 'operator' })
    await change('PUT', '/operators/vera', { role: 'viewer', password: PASSWORD })
    const { id, time, before, ...entry } = await newest('target=/operators/vera')
    assert.deepEqual(entry, {
      summary: 'Change the role or password of an operator',
      ...{ tenant: 'default', actor: 'admin', login: 'password', address: '127.0.0.1', node: 1, api: 'admin' },
      ...{ action: 'PUT /operators/{username}', target: '/operators/vera', after: { role: 'viewer', password: '…' }, outcome: 'done' },
    })
    assert.equal((before as { role: string }).role, 'operator')
    assert.deepEqual(summariesOf(await auditEntries(node, `target=vera&to=${time}`)), ['POST /operators /operators/vera done'])
    assert.equal((await auditEntries(node, `target=vera&from=${time}`)).map((found) => found.id).join(), id)
    assert.deepEqual(await auditEntries(node, 'tenant=other'), [])

    await change('PATCH', '/config', { values: { 'log.level': 'debug' } })
    const config = await newest('action=config')
    assert.equal(config.target, '/config/log.level')
    assert.deepEqual([config.before, config.after], [{ values: { 'log.level': 'info' } }, { values: { 'log.level': 'debug' } }])
    await change('PATCH', '/config', { values: { 'log.level': null } })
    assert.deepEqual(await auditEntries(node, 'api=node'), [])
  })

  await context.test('logins, refusals and reads of payloads', async () => {
    const logInAs = (username: string, password: string) =>
      anonymous('/login', { method: 'POST', body: JSON.stringify({ username, password }) })
    await logInAs('vera', 'wrong')
    await logInAs('a password in the wrong field', '')
    const { token } = (await (await logInAs('vera', PASSWORD)).json()) as { token: string }
    const headers = { authorization: `Bearer ${token}` }
    assert.equal((await anonymous('/audit', { headers })).status, 403)
    await anonymous('/messages?topic=plant/%23', { headers })
    await anonymous('/users/ann', { method: 'DELETE', headers: { authorization: 'Bearer no:key' } })
    assert.deepEqual(summariesOf(await auditEntries(node, 'actor=vera')), [
      'GET /audit /audit not-permitted',
      'GET /messages /messages/plant/# done',
      'login  done',
      'login  not-authenticated',
    ])
    assert.deepEqual(summariesOf(await auditEntries(node, 'actor=')), [
      'DELETE /users/{username} /users/ann not-authenticated',
      'login  not-authenticated',
    ])
  })

  await context.test('reloads, and the logins of clients', async () => {
    await node.reload(`${CONFIG}[audit]\nclient_logins = true\n`)
    const reload = await newest('action=reload')
    assert.deepEqual([reload.before, reload.after], [{ 'audit.client_logins': 'false' }, { 'audit.client_logins': 'true' }])
    await (await connectAsync(`mqtt://127.0.0.1:${node.port}`)).endAsync()
    assert.deepEqual(summariesOf(await auditEntries(node, 'api=client')), ['login mqtt done'])
  })

  await context.test("each item of Kafka's requests has its own outcome", async () => {
    const kafka = await WireClient.connect(context, kafkaPort)
    const retention = [{ name: 'retention.ms', value: '60000' }]
    await kafka.call(CREATE_TOPICS, { topics: [{ name: 'orders', settings: retention }, { name: 'no good' }] })
    await kafka.call(CREATE_TOPICS, { topics: [{ name: 'tried' }], validateOnly: true })
    await kafka.call(METADATA, { topics: [{ name: 'implied' }], allowsCreation: true })
    await kafka.call(INCREMENTAL_ALTER_CONFIGS, {
      resources: [{ type: 2, name: 'orders', settings: [{ name: 'retention.ms', operation: 0, value: '90000' }] }],
    })
    await kafka.call(DELETE_TOPICS, { topics: [{ name: 'absent' }, { name: 'implied' }] })
    const acl = { resourceType: 2, name: 'orders', patternType: 3, principal: 'User:ann', host: '*', operation: 3, permission: 3 }
    await kafka.call(CREATE_ACLS, { acls: [acl] })
    const saltedPassword = Buffer.alloc(32, 'Hunter2')
    await kafka.call(ALTER_USER_SCRAM_CREDENTIALS, {
      deletions: [],
      upsertions: [{ name: 'ann', mechanism: 1, iterations: 4096, salt: saltedPassword, saltedPassword }],
    })
    const changes = [{ key: 'producer_byte_rate', value: 1024 }]
    await kafka.call(ALTER_CLIENT_QUOTAS, { entries: [{ entity: [{ type: 'user', name: 'ann' }], changes }] })
    const entries = await auditEntries(node, 'api=kafka')
    assert.deepEqual(summariesOf(entries), [
      'AlterClientQuotas user=ann done',
      'AlterUserScramCredentials ann done',
      'AutoCreateTopic implied done',
      'CreateAcls User:ann topic:orders done',
      'CreateTopics no good invalid-topic',
      'CreateTopics orders done',
      'DeleteTopics absent unknown-topic-or-partition',
      'DeleteTopics implied done',
      'IncrementalAlterConfigs orders done',
    ])
    assert.deepEqual((await newest('action=AlterConfigs')).after, { resourceType: 2, set: { 'retention.ms': '90000' } })
    assert.deepEqual((await newest('action=Scram')).after, { operation: 'set', mechanism: 1 })

    const names = Array.from({ length: 250 }, (_, at) => `bulk-${at}`)
    await kafka.call(CREATE_TOPICS, { topics: names.map((name) => ({ name })) })
    const bulk = await auditEntries(node, 'target=bulk-&outcome=done')
    assert.deepEqual(bulk.flatMap(({ target }) => target.split(', ')).sort(), names.sort())
  })

  await context.test('a connector exports every entry once, and clients reach none', async () => {
    const client = await connectAsync(`mqtt://127.0.0.1:${node.port}`, { protocolVersion: 5 })
    context.after(() => client.endAsync(true))
    const received: string[] = []
    client.on('message', (_, payload) => received.push(String(payload)))
    for (const filter of ['#', '$audit/#', '$dlq/#', '$robustmq-internal/#']) await client.subscribeAsync(filter).catch(() => undefined)
    const refusing = createServer((_, response) => response.writeHead(400).end()).listen(await freePort(), '127.0.0.1')
    context.after(() => void refusing.close().closeAllConnections())
    await once(refusing, 'listening')
    const url = `http://127.0.0.1:${(refusing.address() as { port: number }).port}/`
    await change('PUT', '/connectors/refused', { settings: { type: 'http', filter: '$audit', url } })
    await ctl('connectors', 'put', 'siem', 'type=file', 'filter=$audit', 'file=audit.jsonl', 'start=earliest')
    await client.publishAsync('$audit', 'forged', { qos: 1 })
    await change('POST', '/connectors/siem/pause')
    await change('PUT', '/log-level', { level: 'info' })
    await change('POST', '/connectors/siem/resume')

    const file = `${directory}/export/audit.jsonl`
    const byId = (a: AuditEntry, b: AuditEntry): number => a.id.localeCompare(b.id)
    await eventually(async () => {
      const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : []
      const listed = (await auditEntries(node)).map((entry) => ({ ...entry, summary: undefined }))
      assert.deepEqual(lines.map((line) => ({ ...JSON.parse(line).payload, summary: undefined })).sort(byId), listed.sort(byId))
    })
    await until(async () => (await adminCall<{ state: string }>(node, 'GET', '/connectors/refused')).body.state === 'blocked')
    assert.deepEqual((await adminCall<{ data: unknown[] }>(node, 'GET', '/connectors/refused/dead-letters')).body.data, [])
    assert.deepEqual(received, ['forged'])
    const mixed = await adminCall(node, 'PUT', '/connectors/mixed', { settings: { type: 'file', file: 'x', filter: ['$audit', 'a'] } })
    assert.match(JSON.stringify(mixed.body), /cannot be combined/)
    await change('DELETE', '/connectors/refused')
  })

  await context.test('ctl and the console list the entries', async () => {
    assert.match(await ctl('audit', '--actor', 'admin', '--target', 'vera', '--from', 'now-1h'), /admin .* PUT .* \/operators\/vera +done/)
    const browser = await launchChromium()
    context.after(() => browser.close())
    const page = await openPage(context, browser, `http://127.0.0.1:${node.httpPort}/#/audit?text=vera`)
    await logIn(page, PASSWORD)
    await page.getByText('Change the role or password of an operator').click()
    await page.getByText('"role": "viewer"').waitFor()
    await screenshot(page, 'audit')
    await page.setViewportSize({ width: 380, height: 700 })
    assert.ok(await page.evaluate('document.documentElement.scrollWidth <= 380'))
  })

  await context.test('a backup has the entries, and retention deletes them', async () => {
    const entries = await auditEntries(node)
    const [backup, restored] = [`${temporaryDirectory(context)}/node.backup`, temporaryDirectory(context)]
    await ctl('backup', backup)
    await run('restore', backup, '--set', `data_path=${restored}`)
    const again = await ServerProcess.start({ directory: restored, settings: [...settings, 'engine.retention.check_interval=1s'], context })
    assert.deepEqual((await auditEntries(again)).slice(-entries.length), entries)
    await adminCall(again, 'PATCH', '/config', { values: { 'audit.max_age': '1s' } })
    await eventually(async () => assert.deepEqual(await auditEntries(again), []))
  })
})
