// SPDX-License-Identifier: Apache-2.0
// No backup holds a secret that the cluster stores, and a restore works with the key file as well as without it.
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { stringify } from 'smol-toml'
import { signingKeyOf } from '#base/secret/signing-key'
import { NodeHashing } from '#runtime'
import { eventually, until } from '../eventually.ts'
import { RELEASE_0_4_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { temporaryDirectory } from '../server-process.ts'
import { Deployment } from './deployment.ts'
import { directoryArchive, pathsIn, Site } from './site.ts'

const OPTIONS = { timeout: 600_000 }
const TENANTS = ['default', 'acme']
const [TOKEN, TRACING_PASSWORD, USER_PASSWORD] = ['token-Zq7vK2mXw9Lr', 'tracing-4TnB8cYd', 'password of rocket']
const SECRETS = [TOKEN, TRACING_PASSWORD, signingKeyOf(new NodeHashing(1), Buffer.from(USER_PASSWORD))]
const KEY_FILE = 'encryption.key'

interface Connector {
  readonly state: string
  readonly lastError?: { readonly message: string }
}

/** A server that accepts only the token, and the settings of a sink that writes to it. */
async function startReceiver(context: TestContext) {
  const bodies: string[] = []
  const server = createServer((request, response) => {
    const isKnown = request.headers.authorization === `Bearer ${TOKEN}`
    void request.toArray().then((chunks) => {
      if (isKnown) bodies.push(Buffer.concat(chunks).toString())
      response.writeHead(isKnown ? 200 : 401).end()
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => void server.close().closeAllConnections())
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const sink = { type: 'http', filter: 'out/#', url: `http://${host}/`, headers: { authorization: `Bearer ${TOKEN}` } }
  return { host, sink, received: (text: string) => until(() => bodies.some((body) => body.includes(text))) }
}

type Receiver = Awaited<ReturnType<typeof startReceiver>>

async function storeSecrets(site: Site, { host, sink }: Receiver): Promise<void> {
  await site.createTenant('acme')
  for (const tenant of TENANTS) await site.setConnector('hook', sink, tenant)
  await site.api.ask('POST', '/users', { username: 'rocket', password: USER_PASSWORD, signingKey: true, allowAnonymous: true })
  await site.api.ask('PATCH', '/config', { values: { 'tracing.endpoint': `http://me:${TRACING_PASSWORD}@${host}/v1/traces` } })
}

/** The secrets that the files hold in clear text. */
const secretsIn = (files: readonly string[], secrets = SECRETS): readonly string[] =>
  secrets.filter((secret) => files.some((file) => readFileSync(file).includes(secret)))

const filesOf = (directory: string): readonly string[] => pathsIn(directory).map((name) => `${directory}/${name}`)

const tokenKeyIn = (file: string): string | undefined => /"entry":"([\da-f]{64})"/.exec(readFileSync(file, 'latin1'))?.[1]

async function assertWorking(site: Site, receiver: Receiver, label: string): Promise<void> {
  await site.publish('out/a', [`${label} of default`])
  await site.publish('out/a', [`${label} of acme`], 'acme')
  for (const tenant of TENANTS) await receiver.received(`${label} of ${tenant}`)
  assert.match(JSON.stringify(await site.list('/users')), /"signingKey":true/)
  assert.match(await site.ctl('config', 'history', '-o', 'json'), new RegExp(TRACING_PASSWORD))
}

test('the secrets of a standalone node with workers', OPTIONS, async (context) => {
  const [vault, file] = [temporaryDirectory(context), `${temporaryDirectory(context)}/node.backup`]
  const config = stringify({ archive: [directoryArchive('vault', vault)], backup: { archive: 'vault' } })
  const receiver = await startReceiver(context)
  const original = await Site.start(context, `broker.workers = 2\n${config}`)
  await original.writePoint()
  await storeSecrets(original, receiver)
  await original.writePoint()
  await original.pack()
  await original.ctl('backup', file)
  await assertWorking(original, receiver, 'original')
  await original.process.stop()
  const keyFile = `${original.directory}/${KEY_FILE}`

  await context.test('are in no backup file, recovery point or snapshot, and neither is their key', () => {
    assert.deepEqual(secretsIn([file, ...filesOf(vault)], [...SECRETS, readFileSync(keyFile, 'utf8').trim()]), [])
    assert.equal(tokenKeyIn(file), undefined)
    assert.equal(statSync(keyFile).mode & 0o077, 0)
  })

  await context.test('work after a restore beside the key file', async (step) => {
    const site = await Site.plan(step, config)
    copyFileSync(keyFile, `${site.directory}/${KEY_FILE}`)
    assert.doesNotMatch(await site.restore('restore', file, '--take-over'), /enter/)
    await site.start()
    await assertWorking(site, receiver, 'with the key')
  })

  await context.test('are listed by a restore without it, and return with it or are entered again', async (step) => {
    const site = await Site.plan(step, config)
    const report = await site.restore('restore', file, '--take-over')
    assert.deepEqual(Array.from(report.matchAll(/enter again: (.*)/g), ([, secret]) => secret).sort(), [
      "headers of the connector 'hook'",
      "headers of the connector 'hook' of tenant acme",
      "the password of the user 'rocket', for its signing key",
      'the runtime override of tracing.endpoint',
    ])
    await site.start()
    for (const tenant of TENANTS)
      await eventually(async () => {
        const [hook] = await site.list<Connector>(`/connectors?tenant=${tenant}`)
        assert.match(`${hook?.state}: ${hook?.lastError?.message}`, /^blocked: enter headers again/)
      })
    await assert.rejects(site.ctl('connectors', 'update', 'hook', 'filter=other/#'), /enter the secret again/)
    await site.setConnector('hook', receiver.sink)
    await site.publish('out/a', ['entered again'])
    await receiver.received('entered again')

    for (const action of ['pause', 'resume']) await site.api.ask('POST', `/connectors/hook/${action}?tenant=acme`)
    await site.ctl('users', 'update', 'rocket', '--superuser')
    copyFileSync(keyFile, `${site.directory}/${KEY_FILE}`)
    await site.process.reload(config)
    await assertWorking(site, receiver, 'with the late key')
    await site.process.stop()
    await site.start()
    await assertWorking(site, receiver, 'with both keys')
  })
})

test('split roles share one key, and a restored cluster takes it from any node', OPTIONS, async (context) => {
  const vault = temporaryDirectory(context)
  const tables = stringify({ archive: [directoryArchive('vault', vault)], backup: { archive: 'vault' } })
  const receiver = await startReceiver(context)
  const cluster = await Deployment.start(context, 'split', tables)
  const assertForwarded = async (payload: string): Promise<void> => {
    await eventually(() => cluster.ask('POST', '/publish', { topic: 'out/a', payload, qos: 1 }))
    await receiver.received(payload)
  }
  await cluster.ask('PUT', '/connectors/hook', { settings: receiver.sink })
  await cluster.restart(5)
  await assertForwarded('on a broker that has no data')
  await cluster.writePoint()
  const keys = new Set([1, 2, 3, 4].map((node) => readFileSync(`${cluster.dataPath(node)}/${KEY_FILE}`, 'utf8')))
  const [key = ''] = keys
  assert.match([...keys].join(), /^[\w-]{43}\n$/)
  assert.deepEqual(secretsIn(filesOf(vault), [TOKEN, key.trim()]), [])

  await cluster.destroy()
  assert.match(await cluster.restoreAndStart('--take-over'), /enter again: headers of the connector 'hook'/)
  writeFileSync(`${cluster.dataPath(4)}/${KEY_FILE}`, key)
  await cluster.reload(tables)
  await assertForwarded('with the key of an engine')
})

test('finalizing an upgrade from 0.4.0 encrypts its secrets, and replaces the key of its tokens', OPTIONS, async (context) => {
  const released = buildReleased(RELEASE_0_4_0)
  const file = (name: string): string => `${files}/${name}`
  const [files, receiver] = [temporaryDirectory(context), await startReceiver(context)]
  const site = await Site.start(context, '', released)
  await storeSecrets(site, receiver)
  await site.process.stop()
  await site.start()
  await site.setConnector('hook', { ...receiver.sink, where: 'true' })
  await site.process.stop()
  await site.start(released)
  await assertWorking(site, receiver, 'rolled back')
  await site.process.stop()

  await site.start()
  await site.ctl('tenants', 'suspend', 'acme')
  await site.ctl('backup', file('before'))
  assert.deepEqual(secretsIn([file('before')]), SECRETS)
  const tokenKey = tokenKeyIn(file('before')) ?? assert.fail('the backup has the key of tokens')
  await site.ctl('cluster', 'finalize')
  await until(() => site.process.stderr.includes('the stored secrets are encrypted'))
  await site.ctl('backup', file('after'))
  assert.deepEqual(secretsIn([file('after')], [...SECRETS, tokenKey]), [])
  await site.ctl('tenants', 'resume', 'acme')
  await assertWorking(site, receiver, 'finalized')

  const content = Buffer.from(JSON.stringify({ name: 'admin', revision: 'local', expires: 2 ** 33 })).toString('base64url')
  const authorization = `Bearer ${content}.${createHmac('sha256', Buffer.from(tokenKey, 'hex')).update(content).digest('base64url')}`
  const statusOfOldKey = async (): Promise<number> =>
    (await fetch(`http://127.0.0.1:${site.ports.httpPort}/api/v1/users`, { headers: { authorization, connection: 'close' } })).status
  assert.equal(await statusOfOldKey(), 200)
  await site.process.stop()
  await site.start({ clockOffsetMs: 20 * 3_600_000 })
  assert.equal(await statusOfOldKey(), 401)
})
