// SPDX-License-Identifier: Apache-2.0
// Single sign-on in Chromium and with `ctl`, on a cluster of split roles behind a proxy that picks a node for each request.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request as forward } from 'node:http'
import { after, before, type TestContext, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { WebSocket } from 'ws'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { launchChromium, openPage, screenshot } from '../console-browser.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { IdentityProvider } from './identity-provider.ts'
import { API_AUDIENCE, beginLogin, call, finishLogin, manualConfig, signIn, statusOf } from './sso-nodes.ts'

const ending: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (end) => void ending.unshift(end) }
/** The steps of logins that the proxy has seen, each with the role of the node that it chose. */
const steps: string[] = []
let issuer: IdentityProvider
let publicUrl: string
let browser: Browser
let nodes: Readonly<Record<'meta' | 'engine' | 'broker', ServerProcess>>

before(async () => {
  const port = await freePort()
  publicUrl = `http://127.0.0.1:${port}`
  issuer = await IdentityProvider.plan(scope, `${publicUrl}/`)
  await issuer.start()
  const cluster = await MetaCluster.startLayout(
    scope,
    { founders: ['meta'], joiners: ['engine'], brokers: 1 },
    { config: manualConfig(scope, issuer, publicUrl), settings: [ADMIN_PASSWORD_SETTING] },
  )
  nodes = { meta: cluster.process(1), engine: cluster.process(2), broker: cluster.brokers[0] as ServerProcess }
  await startProxy(port)
  browser = await launchChromium()
  scope.after(() => browser.close())
})

after(async () => {
  for (const end of ending) await end()
})

async function startProxy(port: number): Promise<void> {
  const proxy = createServer((request, response) => {
    const { url: path = '', method, headers } = request
    const role = path.endsWith('/start') ? 'meta' : path.endsWith('/finish') ? 'broker' : 'engine'
    if (role !== 'engine') steps.push(`${path} ${role}`)
    const upstream = forward({ port: nodes[role].httpPort, host: '127.0.0.1', path, method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode ?? 0, reply.headers))
    })
    request.pipe(upstream.on('error', () => response.destroy()))
  })
  await once(proxy.listen(port, '127.0.0.1'), 'listening')
  scope.after(() => proxy.close().closeAllConnections())
}

async function logInAtIssuer(page: Page, person: string): Promise<void> {
  await page.getByLabel('Person').fill(person)
  await page.keyboard.press('Enter')
}

async function signInAt(context: TestContext, address: string, person: string): Promise<Page> {
  const page = await openPage(context, browser, address)
  await page.getByRole('button', { name: 'Sign in with SSO' }).click()
  await logInAtIssuer(page, person)
  return page
}

test('Chromium signs in when start and finish reach different nodes, and again after its session is revoked', async (context) => {
  const page = await signInAt(context, `${publicUrl}/#/operators?show=sso-sessions`, 'bob')
  const row = page.getByRole('row').filter({ hasText: 'id-of-bob' })
  await row.waitFor()
  assert.deepEqual(steps, ['/api/v1/sso/start meta', '/api/v1/sso/finish broker'])
  assert.equal(page.url(), `${publicUrl}/#/operators?show=sso-sessions`)
  await screenshot(page, 'sso-sessions')

  await row.getByRole('button', { name: 'Revoke' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click()
  const again = page.getByRole('dialog', { name: 'Log in again' }).getByRole('button', { name: 'Sign in with SSO' })
  await again.waitFor()
  await screenshot(page, 'sso-login')
  const finished = page.waitForResponse('**/sso/finish')
  await again.click()
  assert.equal((await finished).status(), 200)
  await row.waitFor()
})

test("a login that begins at a node's own address continues at the public one", async (context) => {
  const page = await signInAt(context, `http://127.0.0.1:${nodes.broker.httpPort}/#/clients`, 'ann')
  await page.getByText('sso ann').waitFor()
  assert.equal(page.url(), `${publicUrl}/#/clients`)
})

test("the console explains a missing role, and refuses a link from somebody else's login", async (context) => {
  const page = await signInAt(context, publicUrl, 'eve')
  await page.getByRole('alert').getByText('lists "sales", "<b>guests</b>"').waitFor()
  const { query } = await beginLogin(nodes.meta, issuer, 'bob')
  await page.goto(`${publicUrl}/${query}`)
  await page.getByRole('alert').getByText('not started in this tab').waitFor()
})

test('ctl logs in by the device flow, and lists and revokes sessions as in the manual', async (context) => {
  const home = temporaryDirectory(context)
  const ctl = (...words: readonly string[]) =>
    ServerProcess.run(['ctl', ...words, '--url', publicUrl], undefined, { HOME: home, XDG_CONFIG_HOME: home })
  const logIn = async (person: string): Promise<ServerProcess> => {
    const known = steps.length
    const login = await ctl('login', '--sso')
    context.after(() => login.kill())
    const [, url = ''] = await until(() => /Open (\S+) in a browser/.exec(login.stderr) ?? false)
    await until(() => steps.slice(known).includes('/api/v1/sso/device/finish broker'), { what: 'a poll before the confirmation' })
    const page = await openPage(context, browser, url)
    await page.getByRole('button', { name: 'Continue' }).click()
    await logInAtIssuer(page, person)
    await login.exited
    return login
  }
  const outputOf = async (command: ServerProcess, code: number): Promise<string> => {
    assert.equal(await command.exited, code, command.stderr)
    return command.stdout + command.stderr
  }
  const ann = await signIn(nodes.engine, issuer, 'ann')
  assert.match(await outputOf(await logIn('eve'), 1), /eve has no role/)
  assert.match(await outputOf(await logIn('bob'), 0), /logged in to .* as sso bob/)
  assert.match(await outputOf(await ctl('sso-sessions', 'list'), 0), /ann +operator +id-of-ann/)
  await outputOf(await ctl('sso-sessions', 'delete', 'ann'), 0)
  assert.equal(await statusOf(nodes.engine, ann), 401)
  assert.match(await outputOf(await ctl('sso-sessions', 'delete', 'ann'), 1), /there is no SSO session/)
  await outputOf(await ctl('sso-sessions', 'delete', 'id-of-bob'), 0)
  assert.match(await outputOf(await ctl('me'), 1), /log in with: robustmq ctl login --sso/)
})

test('a new token works at once on every node and through forwarding, and its revocation reaches all nodes and ends streams', async (context) => {
  const all = Object.values(nodes)
  const admin = await signIn(nodes.meta, issuer, 'bob')
  const accessToken = await issuer.accessToken('deployer', API_AUDIENCE)
  // Only a broker can list clients.
  for (const node of all) assert.equal(await statusOf(node, accessToken, '/clients'), 200)
  for (const [at, first] of all.entries()) {
    const { token } = (await finishLogin(all[(at + 1) % all.length] as ServerProcess, await beginLogin(first, issuer, 'ann'))).body
    assert.deepEqual(await Promise.all(all.map((node) => statusOf(node, token, '/clients'))), [200, 200, 200])
    const stream = await fetch(`http://127.0.0.1:${nodes.broker.httpPort}/api/v1/events`, { headers: { authorization: `Bearer ${token}` } })
    assert.equal(stream.status, 200)
    const startMs = performance.now()
    assert.equal((await call(first, 'DELETE', '/sso-sessions/ann', { token: admin })).status, 204)
    await Promise.all([stream.text(), ...all.map((node) => until(async () => (await statusOf(node, token)) === 401))])
    context.diagnostic(`revoked everywhere after ${Math.round(performance.now() - startMs)} ms`)
  }
  assert.equal(await statusOf(nodes.broker, admin), 200)
})

const untilStatusEverywhere = (token: string, status: number, path?: string) =>
  Promise.all(Object.values(nodes).map((node) => until(async () => (await statusOf(node, token, path)) === status)))

/** Makes dana an admin of staging and a viewer of live. */
async function mapDevelopers(): Promise<void> {
  const roles = '{ group = "developers", role = "admin", tenant = "staging" }, { group = "developers", role = "viewer", tenant = "live" },'
  for (const tenant of ['staging', 'live', 'foreign']) await adminCall(nodes.broker, 'PUT', `/tenants/${tenant}`, {})
  for (const node of Object.values(nodes)) await node.reload(manualConfig(scope, issuer, publicUrl).replace('roles = [', `$&${roles}`))
}

test('reloaded mappings give one person a role in each of two tenants, and their removal on one node ends the session on all', async () => {
  await mapDevelopers()
  const [token, unaffected] = [await signIn(nodes.broker, issuer, 'dana'), await signIn(nodes.broker, issuer, 'ann')]
  const expected = {
    '/api-keys': 200,
    '/api-keys?tenant=live': 403,
    '/clients?tenant=live': 200,
    '/clients?tenant=foreign': 404,
    '/clients?tenant=default': 404,
    '/registry/subjects?tenant=live': 200,
    '/tenants/live/usage': 200,
    '/tenants/foreign': 404,
    '/nodes?tenant=live': 403,
  }
  for (const node of Object.values(nodes))
    for (const [path, status] of Object.entries(expected)) assert.equal(await statusOf(node, token, path), status, path)
  assert.equal((await call(nodes.broker, 'DELETE', '/registry/subjects/any?tenant=live', { token })).status, 403)
  const tunnel = new WebSocket(`ws://127.0.0.1:${nodes.broker.httpPort}/mqtt`, ['mqtt', `token.${token}`, 'tenant.live'])
  await assert.rejects(once(tunnel, 'open'), /401/)

  await nodes.meta.reload(manualConfig(scope, issuer, publicUrl))
  await untilStatusEverywhere(token, 401)
  await untilStatusEverywhere(unaffected, 200)
})

test('the console and ctl switch between the tenants of one login', async (context) => {
  await mapDevelopers()
  const page = await signInAt(context, publicUrl, 'dana')
  await page.getByText('sso staging+dana role admin').waitFor()
  const select = page.getByRole('combobox', { name: 'Tenant' })
  assert.deepEqual(await select.locator('option').allTextContents(), ['staging', 'live'])
  const loaded = page.waitForResponse(/tenant=live/)
  await select.selectOption('live')
  assert.equal((await loaded).status(), 200)
  await page.getByText('sso live+dana role viewer').waitFor()

  const home = temporaryDirectory(context)
  const ctl = (line: string) =>
    ServerProcess.run(['ctl', ...line.split(' '), '--url', publicUrl], undefined, { HOME: home, XDG_CONFIG_HOME: home })
  const login = await ctl('login --sso --tenant live')
  context.after(() => login.kill())
  const [, url = ''] = await until(() => /Open (\S+) in a browser/.exec(login.stderr) ?? false)
  const confirmation = await openPage(context, browser, url)
  await confirmation.getByRole('button', { name: 'Continue' }).click()
  await logInAtIssuer(confirmation, 'dana')
  assert.equal(await login.exited, 0, login.stderr)
  assert.match(login.stderr, /act in the tenant live. Add --tenant for staging/)
  assert.deepEqual([await (await ctl('api-keys list')).exited, await (await ctl('api-keys list --tenant staging')).exited], [1, 0])
})

test('a logout ends the token on every node, also while its tenants are suspended', async () => {
  await mapDevelopers()
  const { broker } = nodes
  const password = 'a long password'
  await adminCall(broker, 'POST', '/operators?tenant=live', { username: 'bo', password, role: 'viewer' })
  const byPassword = (await call(broker, 'POST', '/login', { body: { username: 'live+bo', password } })).body.token
  const [bySso, kept] = [await signIn(broker, issuer, 'dana'), await signIn(broker, issuer, 'dana')]
  for (const tenant of ['staging', 'live']) await adminCall(broker, 'PUT', `/tenants/${tenant}/suspend`)
  await untilStatusEverywhere(kept, 401)
  for (const token of [bySso, byPassword]) assert.equal((await call(broker, 'POST', '/logout', { token })).status, 204)
  await adminCall(broker, 'DELETE', '/tenants/live/suspend')
  await untilStatusEverywhere(kept, 200, '/clients?tenant=live')
  for (const token of [bySso, byPassword]) await untilStatusEverywhere(token, 401)
})
