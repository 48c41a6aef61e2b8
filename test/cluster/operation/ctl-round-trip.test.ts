// SPDX-License-Identifier: Apache-2.0
// What `ctl` prints as JSON goes back into the command that writes it. The commands come from the table, so a new noun needs a sample here.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import { COMMANDS, findCommand } from '../../../src/cli/admin/commands.ts'
import { memoryFile } from '../../unit/cli/fake-shell.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { ctlOf } from '../node-ctl.ts'
import { MQTT } from '../rules/drivers.ts'
import { TenantFixture } from '../tenants/tenant-fixture.ts'

/** Command lines without their noun. */
interface Sample {
  /** Creates the item `it`, with a value other than the default wherever that is possible. */
  readonly create: string
  /** Changes it, so that writing it back has something to do. */
  readonly change?: string
  /** The default is `delete it`. */
  readonly remove?: string
  /** The default is `show it`, or `list`. */
  readonly show?: string
}

const SCHEMA = '{"type": "object"}'
const TIME = '2099-01-01T00:00:00Z'

const samplesOf = (hookPort: number): Readonly<Record<string, Sample>> => ({
  users: { create: 'create it --link --tags monitoring', change: 'update it --superuser --tags management' },
  vhosts: { create: 'create it --description Trial --tag a --default-queue-type quorum', change: 'update it --description Other' },
  permissions: { create: 'put it ^a ^b ^c --vhost it', change: 'put it .* .* .* --vhost it', show: 'show it --vhost it' },
  'topic-permissions': {
    create: 'put it amq.topic ^a ^b --vhost it',
    change: 'put it amq.topic .* .* --vhost it',
    show: 'show it amq.topic --vhost it',
  },
  'acl-rules': {
    create: 'put it deny publish a/# --order -2 --user it --group g --client-id c --ip 10.0.0.0/8 --qos 1 --no-retain',
    change: 'put it deny all b',
  },
  bans: {
    create: `create address 10.1.0.0/16 --reason noisy --until ${TIME}`,
    remove: 'delete address 10.1.0.0/16',
    show: 'show address 10.1.0.0/16',
  },
  'topic-settings': { create: 'put it filter=a/# max_age=1h max_bytes=1.5GB --order 3', change: 'update it max_age=2h --order 4' },
  'kafka-topics': { create: 'create it retention.ms=60000 --partitions 2', change: 'update it retention.ms=90000' },
  'kafka-views': { create: 'create view a/#', remove: 'delete view', show: 'show view' },
  'kafka-quotas': {
    create: 'put client-id=a%2Cb,user=<default> --producer-byte-rate 1MiB',
    change: 'put user=<default>,client-id=a%2Cb --request-percentage 5',
    show: 'list',
  },
  'kafka-group-settings': { create: 'put it share.delivery.count.limit=3', change: 'put it share.auto.offset.reset=earliest' },
  'kafka-acls': { create: 'create deny it group g describe --pattern-type prefixed --host 10.0.0.1', remove: 'delete --all' },
  policies: {
    create: 'put it ^i max-length=9 --vhost it --apply-to queues --priority 2 --operator',
    change: 'put it ^x max-length=1 --vhost it --operator',
    show: 'show it --vhost it --operator',
  },
  queues: { create: 'create it x-message-ttl=500 --vhost it', remove: 'delete it --vhost it', show: 'show it --vhost it' },
  exchanges: { create: 'create it topic alternate-exchange=x --internal --auto-delete' },
  bindings: {
    create: 'create amq.headers it key --argument x-match=any --vhost it',
    remove: 'delete amq.headers it key --argument x-match=any --vhost it',
    show: 'list --source amq.headers',
  },
  'rocketmq-topics': { create: 'create it b/#' },
  'rocketmq-groups': { create: 'update it --attempts-max 3 --retry-delay 2s', change: 'update it --attempts-max 4' },
  schemas: { create: 'register it json schema.json' },
  'schema-registry': { create: 'put --compatibility full --normalize', change: 'put --mode readwrite', show: 'show' },
  connectors: {
    create: `put it type=http filter=hook/# url=http://127.0.0.1:${hookPort}/?key=secret-1 headers.authorization=secret-2`,
    change: 'update it filter=hook/+',
  },
  tenants: {
    create: 'create it connections=5 stored_bytes=1GiB on_full=drop-oldest connector_hosts=a.example',
    change: 'update it connections=6',
    remove: 'delete it --confirm it',
  },
  operators: { create: 'create it operator', change: 'update it --role viewer' },
  'api-keys': { create: `create it ingest --description Gateway --expires-at ${TIME}` },
  'log-level': { create: 'set warn', change: 'set error', show: 'show' },
  contexts: { create: 'put it https://a.example:1 --tenant t --api-key' },
})

/** The commands that write something which is no item of their noun. */
const WITHOUT_ITEM: Readonly<Record<string, string>> = {
  'config set': 'its rows are keys with their sources, and most come from files; `robustmq --print-config` prints a file',
}

/** These differ between two items that were made from the same input. */
const INCIDENTAL = /^(id|createdAt|log|group|stats|version|state|node|lag|rate|inputs|whereErrors)$/

const WRITERS = COMMANDS.filter(({ words }) => / (create|put|update|set|register)$/.test(words) && !(words in WITHOUT_ITEM))

async function roundTrip(
  ctl: Awaited<ReturnType<typeof ctlOf>>,
  noun: string,
  { create, change, remove = 'delete it', ...sample }: Sample,
): Promise<void> {
  const show = () => ctl.done(`${noun} ${sample.show ?? (findCommand(`${noun} show`) ? 'show it' : 'list')} --json`)
  const settled = (text: string): unknown => JSON.parse(text, (key, value) => (INCIDENTAL.test(key) ? undefined : value))
  await ctl.done(`${noun} ${create}`, SCHEMA)
  const shown = await show()
  assert.doesNotMatch(shown, /secret-/)
  for (const { words } of WRITERS.filter((command) => command.words.startsWith(`${noun} `))) {
    const undo = / (create|register)$/.test(words) ? remove : change
    if (undo !== undefined) {
      await ctl.done(`${noun} ${undo}`)
      if (undo === change) assert.notDeepEqual(settled(await show()), settled(shown), words)
    }
    // These lists have another item too.
    await ctl.done(`${words} ${noun === 'operators' || noun === 'users' ? 'it' : ''} --file item.json`, shown)
    assert.deepEqual(settled(await show()), settled(shown), words)
  }
}

it('every command that writes an item takes the JSON of show or list, and secrets keep their values', async (context) => {
  const requests: string[] = []
  const hook = createServer((request, response) => {
    requests.push(`${request.url} ${request.headers.authorization} ${request.headers['x-site']}`)
    response.end()
  })
  await once(hook.listen(0, '127.0.0.1'), 'listening')
  context.after(() => hook.close().closeAllConnections())
  const fixture = await TenantFixture.start(context)
  const { httpPort } = fixture.at().process
  const contexts = memoryFile()
  const ctl = await ctlOf(httpPort, { contexts, promptSecret: async (prompt) => (prompt.startsWith('API key') ? 'ci:secret-3' : PASSWORD) })
  const samples = samplesOf((hook.address() as AddressInfo).port)
  assert.deepEqual(Object.keys(samples).sort(), [...new Set(WRITERS.map(({ words }) => words.split(' ')[0]))].sort())

  await fixture.createUser('default', 'first')
  for (const [noun, sample] of Object.entries(samples)) await context.test(noun, () => roundTrip(ctl, noun, sample))

  await fixture.connect(MQTT, { username: 'it', password: PASSWORD })
  assert.match(String(await contexts.read()), /ci:secret-3/)
  const moved = await ctl.run('contexts put it https://b.example:1 --file f', await ctl.done('contexts list --json'))
  assert.match(moved.err, /no such credentials for this address/)
  const api = await ConnectorApi.login(httpPort)
  const delivered = async (count: number): Promise<string | undefined> => {
    await ctl.done('publish hook/1 on --qos 1')
    await until(() => requests.length === count)
    return requests.at(-1)
  }
  assert.equal(await delivered(1), '/?key=secret-1 secret-2 undefined')
  await api.until('it', ({ written }) => written === 1)
  await ctl.done('connectors update it headers.x-site=north')
  const settingsAfter = async (line: string) =>
    (await ctl.json<{ settings: { headers?: object } }>(`connectors update it ${line}`)).settings
  assert.deepEqual((await settingsAfter('filter=hook/#')).headers, { authorization: '…', 'x-site': '…' })
  assert.deepEqual((await settingsAfter('--unset headers.x-site')).headers, { authorization: '…' })
  assert.equal(await delivered(2), '/?key=secret-1 secret-2 undefined')
  assert.deepEqual(Object.keys(await settingsAfter('--unset headers')), ['type', 'filter', 'url'])

  for (const [line, problem] of [
    ['vhosts create it', /the virtual host 'it' exists already/],
    ['vhosts create /', /exists already/],
    ['tenants create it', /the tenant 'it' exists already/],
    ['connectors update other filter=a', /there is no connector 'other'/],
    ['kafka-topics grow it 2', /already has 2/],
  ] as const)
    assert.match((await ctl.run(line)).err, problem)
})
