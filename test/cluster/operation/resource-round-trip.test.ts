// SPDX-License-Identifier: Apache-2.0
// A node that uses every resource is exported, and the file applied to an empty cluster. Both then export the same bytes, and treat the
// clients of all protocols alike.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import kafkajs from 'kafkajs'
import { RESOURCES } from '#contract/resource/resources'
import { connectAmqp, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctlOf } from '../node-ctl.ts'
import { chooseListeners, listenerSettings } from '../protocol-traffic.ts'
import { DRIVERS, MQTT } from '../rules/drivers.ts'

const SCHEMA = '{\n  "type": "object",\n  "required": ["temp"]\n}\n'

/** For `default` and for a tenant. */
const PER_TENANT = `
  schemas register reading json schema.json
  schemas set-compatibility reading none
  schema-registry put --compatibility full
  topic-settings put readings filter=readings/# schema=reading max_age=7d
  kafka-topics create orders retention.ms=86400000 --partitions 3
  kafka-topics create open
  kafka-topics create closed
  kafka-views create telemetry readings/#
  kafka-quotas put user=ann --producer-byte-rate 1MiB
  kafka-group-settings put workers share.auto.offset.reset=earliest
  rocketmq-topics create all-readings readings/#
  rocketmq-groups update billing --attempts-max 3
  vhosts create shop --description Shop
  policies put short ^invoices max-length=2 --vhost shop
  exchanges create billing topic --vhost shop
  queues create invoices x-message-ttl=600000 --vhost shop
  bindings create billing invoices invoice.* --vhost shop
  users create ann --refuse-anonymous
  users create clerk --tags monitoring
  users create idle
  users create thief
  permissions put clerk ^(invoices|receipts) ^billing .* --vhost shop
  topic-permissions put clerk billing ^invoice .* --vhost shop
  permissions put idle .* .* .*
  permissions delete idle
  acl-rules put closed deny publish closed --user ann
  kafka-acls create deny ann topic closed write
  bans create username thief --reason stolen --until 2099-01-01
  connectors put alerts type=republish filter=readings/# where=payload.temp>30 topic=alerts
  connectors put resting type=republish filter=other/# topic=copies
  connectors pause resting`

async function start(context: TestContext, nodes: number) {
  const listeners = await Promise.all(Array.from({ length: nodes }, chooseListeners))
  const cluster = await MetaCluster.start(context, {
    nodes,
    isAlone: nodes === 1,
    settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`, 'engine.stripes=1'],
    settingsOf: (id) => listenerSettings(listeners[id - 1] ?? assert.fail()),
  })
  const { httpPort } = cluster.process(1)
  const ports = listeners[0] ?? assert.fail()
  return {
    cluster,
    ctl: await ctlOf(httpPort),
    node: { scope: context, process: cluster.process(1), ports, api: await ConnectorApi.login(httpPort) },
  }
}

type Installation = Awaited<ReturnType<typeof start>>

const succeeds = (work: Promise<unknown>): Promise<boolean> => work.then(Boolean.bind(undefined, true), () => false)

const shopOf = ({ node }: Installation, prefix: string) =>
  connectAmqp({ url: `amqp://${encodeURIComponent(`${prefix}clerk`)}:${encodeURIComponent(PASSWORD)}@127.0.0.1:${node.ports.amqp}/shop` })

/** Integer arguments of a width that JSON cannot express. */
const RECEIPTS = { durable: true, arguments: { 'x-max-length': { '!': 'long', value: 5 }, 'x-note': 'a\nb' } }

/** `prefix` selects the tenant in a user name. */
async function observe(installation: Installation, prefix: string) {
  const { node } = installation
  const loginOf = (name: string, password = PASSWORD) => ({ username: prefix + name, password })
  const seen: Record<string, unknown> = {}
  for (const driver of prefix === '' ? DRIVERS : [MQTT]) {
    const client = await driver.connect(node, loginOf('ann'))
    seen[driver.name] = [
      await succeeds(client.publish('open', 'x')),
      await succeeds(client.publish('closed', 'x')),
      await succeeds(driver.connect(node, loginOf('ann', 'wrong'))),
      await succeeds(driver.connect(node, loginOf('thief'))),
    ]
    client.close()
  }
  const [ann, idle] = [await MQTT.connect(node, loginOf('ann')), await MQTT.connect(node, loginOf('idle'))]
  const alerts = await ann.subscribe('alerts')
  seen['schema'] = [await succeeds(ann.publish('readings/1', '{}')), await succeeds(ann.publish('readings/1', '{"temp":31}'))]
  seen['alert'] = await until(() => alerts.values[0])
  seen['restricted'] = await succeeds(idle.publish('open', 'x'))
  for (const client of [ann, idle]) client.close()

  for (const mechanism of ['scram-sha-256', 'scram-sha-512'] as const) {
    const sasl = { mechanism, ...loginOf('ann') } as kafkajs.SASLOptions
    const admin = new kafkajs.Kafka({
      brokers: [`127.0.0.1:${node.ports.kafka}`],
      sasl,
      logLevel: kafkajs.logLevel.NOTHING,
      connectionTimeout: 30_000,
    }).admin()
    await admin.connect()
    seen[mechanism] = (await admin.fetchTopicMetadata({ topics: ['orders'] })).topics[0]?.partitions.length
    await admin.disconnect()
  }

  const connection = await shopOf(installation, prefix)
  const channel = await openChannel(connection)
  await channel.assertQueue('receipts', RECEIPTS)
  for (const key of ['invoice.1', 'invoice.2', 'invoice.3']) channel.publish('billing', key, Buffer.from(key))
  await channel.waitForConfirms()
  await eventually(async () => assert.equal((await channel.checkQueue('invoices')).messageCount, 2))
  seen['head'] = String((((await channel.get('invoices')) || assert.fail()) as { content: Buffer }).content)
  channel.publish('billing', 'other', Buffer.from('x'))
  seen['topic permission'] = await succeeds(channel.waitForConfirms())
  await connection.close()
  return seen
}

test('an export recreates the configuration on an empty cluster', async (context) => {
  const [source, target] = await Promise.all([start(context, 1), start(context, 3)])
  const commands = [
    'config set security.acl_default=allow mqtt.max_packet_size=2MiB',
    'tenants create acme connections=500',
    'tenants create dormant',
    'tenants suspend dormant',
    ...['', ' --tenant acme'].flatMap((option) =>
      PER_TENANT.trim()
        .split(/\n\s*/)
        .map((line) => line + option),
    ),
  ]
  for (const line of commands) await source.ctl.done(line, SCHEMA)
  for (const prefix of ['', 'acme+']) {
    const connection = await shopOf(source, prefix)
    await (await openChannel(connection)).assertQueue('receipts', RECEIPTS)
    await connection.close()
  }
  const file = await source.ctl.done('export')
  const auditSize = async () =>
    (await target.ctl.api<{ data: { action: string }[] }>('GET', '/audit?limit=1000')).data.filter(
      ({ action }) => !/resources|login/.test(action),
    ).length

  await context.test('the file has every resource, and no password', () => {
    assert.deepEqual(
      RESOURCES.map(({ name }) => name).filter((name) => !file.includes(`\n[[${name}]]\n`)),
      [],
    )
    assert.ok(file.includes(SCHEMA) && !file.includes(PASSWORD))
  })

  await context.test('a mistake in any item changes nothing, although its tenant and its references do not exist yet', async () => {
    const empty = await target.ctl.done('export')
    const mistakes = [
      ['arguments.x-message-ttl = 600000', 'arguments.x-message-ttl = "abc"'],
      ['definition.max-length = 2', 'definition.max-lenght = 2'],
      ['destination = "invoices"', 'destination = "invoice"'],
      ['settings.schema = "reading"', 'settings.schema = "readings"'],
      ['settings.where = "payload.temp>30"', 'settings.where = "payload.temp>"'],
      ['"required": ["temp"]', '"required": ["temp"'],
      ['write = "^billing"', 'write = "^(billing"'],
      ['settings."retention.ms" = "86400000"', 'settings."retention.ms" = "soon"'],
    ] as const
    for (const [right, wrong] of mistakes) {
      const at = file.lastIndexOf(right)
      assert.notEqual(at, -1, right)
      const { code, err } = await target.ctl.run('apply -f f', file.slice(0, at) + wrong + file.slice(at + right.length))
      const lines = (end: number): number => file.slice(0, end).split('\n').length
      const line = Number(/ f:(\d+): /.exec(err)?.[1])
      assert.ok(code === 2 && line <= lines(at) && line >= lines(file.lastIndexOf('\n\n', at)), `${wrong}: ${err}`)
    }
    assert.equal(await target.ctl.done('export'), empty)
  })

  await context.test('the second export has the same bytes', async () => {
    await target.ctl.done('apply -f f', file)
    assert.equal(await target.ctl.done('export'), file)
  })

  await context.test('a second apply, through another node after a kill, writes nothing', async () => {
    const before = await auditSize()
    await target.cluster.process(3).kill()
    await (await target.cluster.spawn(3)).untilReady()
    const ctl = await ctlOf(target.cluster.process(3).httpPort)
    assert.match(await ctl.done('apply -f f --prune', file), /^0 created, 0 changed, 0 deleted, \d+ unchanged\n$/)
    assert.equal(await auditSize(), before)
  })

  for (const prefix of ['', 'acme+'])
    await context.test(`the clients of ${prefix || 'default'} are treated alike`, async () => {
      const expected = {
        ...Object.fromEntries((prefix === '' ? DRIVERS : [MQTT]).map(({ name }) => [name, [true, false, false, false]])),
        schema: [false, true],
        alert: '{"temp":31}',
        restricted: false,
        'scram-sha-256': 3,
        'scram-sha-512': 3,
        head: 'invoice.2',
        'topic permission': false,
      }
      assert.deepEqual([await observe(source, prefix), await observe(target, prefix)], [expected, expected])
    })

  await context.test('an immutable setting is refused', async () => {
    const { code, err } = await target.ctl.run('apply -f f', file.replace('x-message-ttl = 600000', 'x-message-ttl = 5'))
    assert.deepEqual([code, /f:\d+: queues\.arguments/.test(err)], [2, true], err)
  })

  await context.test("a tenant's own file has no tenant, and an empty one prunes nothing of the cluster's file", async () => {
    const own = await target.ctl.done('export --tenant acme')
    assert.ok(own.includes('[[queues]]') && !/^tenant =|\[\[tenants]]/m.test(own))
    await target.ctl.done('diff -f f --tenant acme', own)
    await target.ctl.done('diff -f f --prune --tenant acme', 'version = 1')
  })

  await context.test('pruning shows the messages that it would delete, and then removes all but the tenants', async () => {
    const { code, out } = await target.ctl.run('apply -f f --prune', 'version = 1')
    assert.equal(code, 1)
    assert.match(out, /- queue 'invoices' in vhost 'shop'\n.*about \d+ message/)
    assert.match(out, /- Kafka topic 'open'\n.*about 1 message/)
    await target.ctl.done('apply -f f --prune --yes', 'version = 1')
    assert.deepEqual([...new Set((await target.ctl.done('export')).match(/(?<=^\[\[)[\w-]+/gm))], ['tenants', 'anonymous'])
  })
})
