// SPDX-License-Identifier: Apache-2.0
// Real clients behind HAProxy, configured as docs/cluster/load-balancers.md says, and the mistakes that an operator can make there.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { it, type TestContext } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { connectAsync, type IClientOptions, MqttClient } from 'mqtt'
import { generate } from 'mqtt-packet'
import { Authority, readPair, replacePair } from '../certificates.ts'
import { launchChromium, logIn } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { linesOf, runKcat } from '../kafka/kcat.ts'
import { EXECUTABLE, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const ROOT = new URL('../../../../', import.meta.url)
const MANUAL = readFileSync(new URL('docs/cluster/load-balancers.md', ROOT), 'utf8')
const NODE = '127.0.0.1'
const BALANCER = '127.0.0.5'
const PASSWORD = 'the-password'
const MANUAL_PORTS = { mqtt: 1883, mqtts: 8883, ws: 8083, wss: 8084, kafka: 9092, https: 58080 }
const PORT_NAMES = [...Object.keys(MANUAL_PORTS), 'forwarded', 'direct-tcp', 'direct-tls', 'grpc']
const PER_ADDRESS_MAX = 6

/** The manual's node and balancer on loopback addresses and free ports, with further listeners that have no PROXY protocol. */
async function deploy(context: TestContext, workers: number, sendProxy: string) {
  const directory = temporaryDirectory(context)
  const firstPort = await freePortsFrom(PORT_NAMES.length + workers)
  const port = (name: string): number => firstPort + PORT_NAMES.indexOf(name)
  const fromManual = (language: string): string =>
    (MANUAL.split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '')
      .replace(/\d{4,5}/g, (number) => String(firstPort + Object.values(MANUAL_PORTS).indexOf(Number(number))))
      .replace(/10\.0\.0\.5|mq\.example/g, BALANCER)
      .replaceAll('10.0.0.11', NODE)
      .replaceAll('/etc/haproxy', directory)
  const authority = new Authority(directory)
  const pair = authority.issue('node', { names: `IP:${BALANCER}` })
  const ca = readFileSync(authority.cert)
  const listener = (name: string, transport: string): string =>
    `[[listener]]\nname = "${name}"\ntransport = "${transport}"\nport = ${port(name)}\nproxy_protocol = false\n`
  const config = `data_path = "${directory}"\nhttp_port = ${port('https')}\n${fromManual('toml')}password = "${PASSWORD}"
[tls]\ncert = "${pair.cert}"\nkey = "${pair.key}"
[[security.users]]\nuser_name = "fleet"\npassword = "${PASSWORD}"
[[security.acl]]\npermission = "deny"\naction = "publish"\nip = ["127.0.3.0/24"]
${listener('direct-tcp', 'tcp')}${listener('direct-tls', 'tls')}${listener('forwarded', 'ws')}forwarded_for = true\n`
  const settings = [
    `mqtt.tls_port=${port('mqtts')}`,
    `mqtt.ws_port=${port('ws')}`,
    `mqtt.wss_port=${port('wss')}`,
    `grpc_port=${port('grpc')}`,
    `broker.workers=${workers}`,
    `mqtt.connections_per_ip_max=${PER_ADDRESS_MAX}`,
  ]
  const node = await ServerProcess.start({ directory, context, config, settings, ports: { port: port('mqtt'), httpPort: port('https') } })

  const httpProxy = `listen forwarded\n mode http\n option forwardfor\n bind ${BALANCER}:${port('forwarded')}\n server node1 ${NODE}:${port('forwarded')}\n`
  writeFileSync(join(directory, 'ca.crt'), ca)
  writeFileSync(join(directory, 'mq.pem'), Buffer.concat(Object.values(readPair(pair))))
  writeFileSync(join(directory, 'haproxy.cfg'), fromManual('haproxy').replaceAll('send-proxy-v2', sendProxy) + httpProxy)
  const env = { PATH: `${process.env['PATH']}:/usr/sbin` }
  const haproxy = spawn('haproxy', ['-db', '-n', '200', '-f', join(directory, 'haproxy.cfg')], { env, stdio: 'inherit' })
  context.after(() => void haproxy.kill('SIGKILL'))

  const call = async (path: string, body: object | undefined, options: RequestOptions = {}) => {
    const headers = { 'content-type': 'application/json', ...options.headers }
    const sent = request(`https://${BALANCER}:${port('https')}/api/v1${path}`, { ...options, ca, headers, method: body ? 'POST' : 'GET' })
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
    return JSON.parse(await text(response)) as Record<string, string>
  }
  const { token } = await eventually(() =>
    call('/login', { username: 'admin', password: PASSWORD }).catch((error) => assert.fail(String(error))),
  )
  const api = (path: string, body?: object) => call(path, body, { headers: { authorization: `Bearer ${token}` } })
  const logged = (pattern: RegExp) => eventually(() => assert.match(node.stderr, pattern))
  return { node, directory, config, authority, pair, ca, port, call, api, logged }
}

type Deployment = Awaited<ReturnType<typeof deploy>>

/** An MQTT.js client that connects from `localAddress`, which is also its client id. By WebSocket it claims another address. */
async function device(context: TestContext, { port, ca }: Deployment, name: string, localAddress: string, host = BALANCER) {
  const options: IClientOptions = { clientId: localAddress, username: 'fleet', password: PASSWORD, protocolVersion: 5, reconnectPeriod: 0 }
  const socket = { host, port: port(name), localAddress, ca }
  const headers = { 'x-forwarded-for': '192.0.2.66', 'x-real-ip': '192.0.2.66', forwarded: 'for=192.0.2.66' }
  const client = name.startsWith('mqtt')
    ? new MqttClient(() => (name === 'mqtt' ? connect(socket) : connectTls(socket)), options)
    : await connectAsync(
        `${name === 'wss' ? 'wss' : 'ws'}://${host}:${port(name)}`,
        { ...options, wsOptions: { localAddress, ca, headers } },
        false,
      )
  context.after(() => void client.end(true))
  if (!client.connected) await new Promise((resolve, reject) => client.once('connect', resolve).on('error', reject).once('close', reject))
  return client
}

/** Sends bytes straight to the node. Resolves with its first answer in hex, or with '' when it closes the connection instead. */
async function exchange(
  context: TestContext,
  port: number,
  pieces: readonly (Buffer | string)[],
  localAddress = NODE,
): Promise<{ answer: string; socket: Socket }> {
  const socket = connect({ host: NODE, port, localAddress, noDelay: true }).on('error', () => undefined)
  context.after(() => void socket.destroy())
  const answer = new Promise<string>((resolve) =>
    socket.once('data', (bytes) => resolve(bytes.toString('hex'))).once('close', () => resolve('')),
  )
  for (const piece of pieces) await new Promise((resolve) => socket.write(piece, () => setImmediate(resolve)))
  return { answer: await answer, socket }
}

const CONNACK = '20020000'
const headerOf = (host: string): Buffer => Buffer.from(`PROXY TCP6 ${host} ::1 50000 1883\r\n`)
const connectOf = (clientId: string): Buffer => generate({ cmd: 'connect', clientId, username: 'fleet', password: Buffer.from(PASSWORD) })

async function checkClients(context: TestContext, deployment: Deployment): Promise<void> {
  const { port, api, logged } = deployment
  await context.test('every MQTT transport carries messages, and client lists and ACL rules see the real address', async (test) => {
    for (const [index, name] of ['mqtt', 'mqtts', 'ws', 'wss', 'forwarded'].entries()) {
      const address = `127.0.1.${index + 1}`
      const client = await device(test, deployment, name, address)
      const payload = Buffer.alloc(300_000, name)
      const received = new Promise((resolve) => client.once('message', (_topic, bytes) => resolve(bytes)))
      await client.subscribeAsync(name, { qos: 1 })
      await client.publishAsync(name, payload, { qos: 1 })
      assert.deepEqual(await received, payload)
      assert.equal((await api(`/clients/${address}`))['address']?.split(':')[0], address)
      const denied = await device(test, deployment, name, `127.0.3.${index + 1}`)
      await assert.rejects(denied.publishAsync(name, 'x', { qos: 1 }), { code: 0x87 })
    }
  })
  await context.test('a ban hits the client and not the balancer', async (test) => {
    const banned = await device(test, deployment, 'mqtt', '127.0.2.1')
    await api('/bans', { kind: 'address', value: '127.0.2.1' })
    await eventually(() => assert.equal(banned.connected, false))
    assert.ok((await device(test, deployment, 'mqtt', '127.0.2.2')).connected)
  })
  await context.test('the limit per address holds for the whole node, however the header is split', async (test) => {
    const attempt = (host: string, id: string, cut: number) => {
      const bytes = Buffer.concat([headerOf(host), connectOf(id)])
      return exchange(test, port('mqtt'), [bytes.subarray(0, cut), bytes.subarray(cut)])
    }
    const first = await attempt('2001:db8::7', 'first', 0)
    assert.equal((await api('/clients/first'))['address'], '[2001:db8::7]:50000')
    for (let at = 1; at < PER_ADDRESS_MAX; at++) assert.equal((await attempt('2001:db8::7', `c${at}`, 10 * at)).answer, CONNACK)
    assert.equal((await attempt('2001:DB8:0::7', 'extra', 0)).answer, '')
    assert.equal((await attempt('2001:db8::8', 'other', 0)).answer, CONNACK)
    first.socket.destroy()
    await eventually(async () => assert.equal((await attempt('2001:db8::7', 'extra', 0)).answer, CONNACK))
  })
  await context.test('Kafka clients produce and consume, and a remote one is not offered PLAIN without TLS', async (test) => {
    const login = `-X security.protocol=sasl_plaintext -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=fleet -X sasl.password=${PASSWORD}`
    await runKcat(`${BALANCER}:${port('kafka')}`, `${login} -P -t orders`, 'one\ntwo\n')
    assert.deepEqual(await runKcat(`${BALANCER}:${port('kafka')}`, `${login} -C -t orders -e -q`), ['one', 'two'])
    const saslHandshake = Buffer.from('\0\0\0\x11\0\x11\0\x01\0\0\0\x01\0\0\0\x05PLAIN')
    const errorCodeFor = async (host: string) => (await exchange(test, port('kafka'), [headerOf(host), saslHandshake])).answer.slice(16, 20)
    assert.deepEqual([await errorCodeFor('::1'), await errorCodeFor('2001:db8::9')], ['0000', '0021'])
    await logged(/2001:db8::9/)
  })
}

async function checkMistakes(context: TestContext, deployment: Deployment): Promise<void> {
  const { node, port, api, logged } = deployment
  const closes = async (name: string, bytes: Buffer | string, pattern: RegExp, from?: string): Promise<void> => {
    assert.equal((await exchange(context, port(name), [bytes], from)).answer, '')
    await logged(pattern)
  }
  for (let times = 0; times < 3; times++) await closes('mqtt', connectOf('direct'), /no PROXY protocol header, which mqtt.proxy_protocol/)
  await closes('mqtt', headerOf('::1'), /not in security.trusted_proxies.*127.0.4.1/, '127.0.4.1')
  assert.equal(node.stderr.match(/no PROXY protocol header/g)?.length, 1)
  await closes('mqtt', headerOf('nonsense'), /malformed.*invalid TCP6 address/)
  for (const [index, name] of ['direct-tcp', 'direct-tls', 'forwarded'].entries())
    await closes(name, headerOf('::1'), new RegExp(`does not expect \\(mqtt.proxy_protocol.*127.0.5.${index}`), `127.0.5.${index}`)
  await device(context, deployment, 'forwarded', '127.0.4.2', NODE)
  assert.match((await api('/clients/127.0.4.2'))['address'] ?? '', /^127.0.4.2:/)
  await logged(/X-Forwarded-For was ignored.*127.0.4.2/)
  await closes('kafka', 'PROXY TC', /kafka.proxy_protocol requires.*within 5000 ms/)
}

async function checkAdminPort(
  context: TestContext,
  { node, directory, config, authority, pair, port, call, api, logged }: Deployment,
): Promise<void> {
  const ctl = (...words: string[]) => linesOf(process.execPath, [EXECUTABLE, 'ctl', ...words])
  const own = ['--config', join(directory, 'config.toml')]
  await context.test('admin logins are attributed to the real address', async () => {
    await call(
      '/login',
      { username: 'admin', password: 'a-wrong-one' },
      { localAddress: '127.0.6.1', headers: { 'x-forwarded-for': '192.0.2.66' } },
    )
    await logged(/login to the admin API is refused.*127.0.6.1/)
  })
  await context.test('the ready line, ctl and the container health check use HTTPS', async () => {
    assert.ok(node.stdout.includes(`https ${NODE}:${port('https')}`))
    await ctl('backup', join(directory, 'saved'), ...own)
    await linesOf(process.execPath, [fileURLToPath(new URL('scripts/container-health.mjs', ROOT)), String(node.pid)])
    await assert.rejects(ctl('bans', 'list', '--url', `http://${NODE}:${port('https')}`), /serves HTTPS \(admin.tls\)/)
  })
  await context.test('the console and its MQTT client work through the balancer', async (test) => {
    const browser = await launchChromium()
    test.after(() => browser.close())
    const page = await browser.newPage({ ignoreHTTPSErrors: true })
    await page.goto(`https://${BALANCER}:${port('https')}/`)
    await logIn(page, PASSWORD)
    const { token } = await call('/login', { username: 'admin', password: PASSWORD })
    await page.evaluate(`{
      const socket = new WebSocket('wss://' + location.host + '/mqtt', ['mqtt', 'token.${token}'])
      socket.onopen = () => socket.send(Uint8Array.of(${connectOf('browser').join()}))
      window.kept = socket
    }`)
    await eventually(async () => assert.equal((await api('/clients/browser'))['clientId'], 'browser'))
  })
  await context.test('ctl accepts only the configured certificate, and the node reloads it', async () => {
    const renewed = authority.issue('renewed')
    await assert.rejects(ctl('bans', 'list', ...own, '--set', `tls.cert=${renewed.cert}`), /is not accepted.*not tls.cert/)
    replacePair(pair, renewed)
    await node.reload(config)
    assert.match((await ctl('bans', 'list', ...own)).join(), /127.0.2.1/)
  })
}

it('a node behind HAProxy with PROXY protocol v2', async (context) => {
  const deployment = await deploy(context, 1, 'send-proxy-v2')
  await checkClients(context, deployment)
  await context.test('each mistake is logged with its key', (test) => checkMistakes(test, deployment))
  await checkAdminPort(context, deployment)
  assert.equal(await deployment.node.stop(), 0)
})

it('a node with workers behind HAProxy with PROXY protocol v1', async (context) => {
  const deployment = await deploy(context, 2, 'send-proxy')
  await checkClients(context, deployment)
  assert.equal(await deployment.node.stop(), 0)
})
