// SPDX-License-Identifier: Apache-2.0
// Every declared resource has a form in the console, and no value changes on its way through that form.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import type { Resource } from '../../../src/contract/resource/resource.ts'
import { RESOURCES } from '../../../src/contract/resource/resources.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { checkLayout, fillIn, LAPTOP, launchChromium, logIn, openPage, PHONE, visit } from '../console-browser.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { portSettings, protocolPorts } from './protocol-clients.ts'

interface Case {
  /** The request that stores an awkward item. */
  readonly store: readonly [method: string, path: string, body?: object | Buffer]
  readonly at: string
  /** The button that opens the form; the last, if the page has several. By default 'Edit'. */
  readonly opener?: string
  /** For an item that cannot be edited: its path, and what to type into the form that creates it. */
  readonly recreation?: readonly [path: string, fields: Readonly<Record<string, string>>]
}

const TEXT = ' <b>a,b</b> = "c"\r\n\tsecond \\ line\u200b '
const ITEMS = ['CN=a,O=b', ' padded ', '"quoted"', 'two\nlines', '7', '[x]']
const ARGUMENTS =
  '{"a=b":" x, y ","empty":"","id":{"@type":"int64","value":"9007199254740993"},"list":[1,"2"],"number":"7","text":"one\\ntwo"}'
const TYPED_ARGUMENTS =
  '"a=b"=" x, y "\nempty=""\nid={"@type":"int64","value":"9007199254740993"}\nlist=[1,"2"]\nnumber="7"\ntext="one\\ntwo"'
const NAME = 'a/b?c#d %'

const declared = (rest: string): Buffer => Buffer.from(`{"name":"${NAME}","arguments":${ARGUMENTS}${rest}}`)

const CASES: Readonly<Record<string, Case>> = {
  config: {
    store: ['PATCH', '/config', { values: { topic: [{ filter: 'a, b/#', max_age: '30d' }] } }],
    at: 'configuration?text=topic[0].filter',
    opener: 'Change',
  },
  tenants: {
    store: [
      'PUT',
      '/tenants/acme',
      { settings: { connections: 0, byte_rate: 1_234_567, connector_hosts: ['db:5432'], count_all_bytes: false } },
    ],
    at: 'tenants/acme',
  },
  'schema-registry': { store: ['PUT', '/schema-registry', { compatibility: 'full', normalize: false }], at: 'schemas', opener: 'Defaults' },
  schemas: {
    store: ['POST', '/schemas/reading', { type: 'json', schema: ' {"type":"integer",\r\n\t"maximum": 9007199254740993, "minimum": 1.0} ' }],
    at: 'schemas/reading',
    opener: 'Add a version',
  },
  'topic-settings': {
    store: ['PUT', '/topic-settings/odd', { order: -3, settings: { filter: ' x, y/+/z ', max_age: '90m', order_by: [], offline: 'no' } }],
    at: 'topics?show=settings',
  },
  'kafka-topics': {
    store: [
      'POST',
      '/kafka/topics',
      { name: 'orders', partitions: 2, settings: { 'cleanup.policy': 'compact,delete', 'retention.bytes': '9007199254740993' } },
    ],
    at: 'kafka-topics/orders',
  },
  'kafka-views': {
    store: ['POST', '/kafka/views', { name: 'view', filter: ' a, b/+/c ' }],
    at: 'kafka-views',
    opener: 'Create a view',
    recreation: ['/kafka/views/view', { Name: 'view', 'MQTT filter': ' a, b/+/c ' }],
  },
  'kafka-quotas': {
    store: [
      'PUT',
      `/kafka/quotas/${encodeURIComponent('user=a%2Cb /,client-id=<default>')}`,
      { producerByteRate: 1e15, requestPercentage: 0.1 },
    ],
    at: 'kafka-quotas',
  },
  'kafka-group-settings': {
    store: ['PUT', `/kafka/group-settings/${encodeURIComponent(NAME)}`, { settings: { 'share.record.lock.duration.ms': '30000' } }],
    at: 'kafka-group-settings',
  },
  'rocketmq-topics': {
    store: ['POST', '/rocketmq/topics', { name: 'a%b|c', filter: ' a, b/#' }],
    at: 'rocketmq-topics',
    opener: 'Create a topic',
    recreation: ['/rocketmq/topics/a%25b%7Cc', { Name: 'a%b|c', 'MQTT filter': ' a, b/#' }],
  },
  'rocketmq-groups': {
    store: ['PATCH', '/rocketmq/groups/a%25b', { retryDelay: '1500ms' }],
    at: 'rocketmq-groups/a%25b',
    opener: 'Settings',
  },
  vhosts: {
    store: ['POST', '/amqp/vhosts', { name: 'z/ ?#', description: TEXT, tags: ['a, b', ' c'], defaultQueueType: 'quorum' }],
    at: 'vhosts',
  },
  policies: {
    store: [
      'PUT',
      `/amqp/policies/${encodeURIComponent(NAME)}`,
      { pattern: '', priority: -1, definition: { 'dead-letter-exchange': '', 'dead-letter-routing-key': '7', 'max-length': 0 } },
    ],
    at: 'policies',
  },
  exchanges: {
    store: ['POST', '/amqp/exchanges', declared(',"type":"direct"')],
    at: 'exchanges',
    opener: 'Create an exchange',
    recreation: [`/amqp/exchanges/${encodeURIComponent(NAME)}`, { Name: NAME, Arguments: TYPED_ARGUMENTS }],
  },
  queues: {
    store: ['POST', '/amqp/queues', declared('')],
    at: 'queues',
    opener: 'Create a queue',
    recreation: [`/amqp/queues/${encodeURIComponent(NAME)}`, { Name: NAME, Arguments: TYPED_ARGUMENTS }],
  },
  users: {
    store: ['POST', '/users', { username: NAME, password: PASSWORD, tags: ['monitoring'], link: true, allowAnonymous: true }],
    at: 'access',
  },
  permissions: {
    store: ['PUT', `/amqp/permissions/${encodeURIComponent(NAME)}`, { configure: '', write: ' a{1,2} ', read: 'a\r\nb' }],
    at: 'access',
  },
  'topic-permissions': {
    store: ['PUT', `/amqp/topic-permissions/${encodeURIComponent(NAME)}/amq.topic`, { write: '', read: ' ^{username}\\. ' }],
    at: 'access',
  },
  'acl-rules': {
    store: [
      'PUT',
      '/rules/odd',
      { order: -1, permission: 'deny', action: 'publish', topics: ['a, b/#'], clientIds: ITEMS, qos: [2, 0], retain: false },
    ],
    at: 'access?show=rules',
  },
  bans: {
    store: ['POST', '/bans', { kind: 'client-id', value: ` ${NAME}`, reason: TEXT, until: '2099-07-01T12:30:45.678Z' }],
    at: 'access?show=bans',
  },
  connectors: {
    store: [
      'PUT',
      '/connectors/odd',
      {
        settings: {
          type: 'republish',
          filter: ['raw, x/+'],
          where: 'payload.t > 30 // hot\r\n  && payload.ok\n',
          set: { z: '"a = b"\n\n  + "c" // note\n', a: ' 1 ' },
          topic: 'out/${topic.1} ',
          payload: `${TEXT}\${fields}`,
          properties: { ' a=b ': '', '1': 'x\ny' },
          start: 'earliest',
          retain: false,
        },
      },
    ],
    at: 'connectors',
  },
}

/** Their settings have no form, but a switch and a button, which `console-forms` tests. */
const WITHOUT_FORM = ['anonymous', 'restrictions']

const hasForm = ({ name, settings }: Resource): boolean => Object.keys(settings).length > 0 && !WITHOUT_FORM.includes(name)

/** Submits the open form, accepts its effects and warnings, and waits until the node has stored it. */
async function save(page: Page, dialog: Locator): Promise<void> {
  const isWrite = (method: string, url: string): boolean => method !== 'GET' && !url.includes('dryRun')
  const written = page.waitForResponse((response) => isWrite(response.request().method(), response.url()))
  await dialog.locator('[type=submit]').click()
  const effects = page.getByRole('dialog', { name: 'Apply this change?' }).getByRole('button', { name: 'Apply' })
  await Promise.race([written, effects.click().catch(() => {})])
  const response = await written
  assert.ok(response.ok(), response.ok() ? '' : await response.text())
  await dialog.waitFor({ state: 'hidden' })
}

test('every resource with settings has a case, and so a form', () => {
  const names = RESOURCES.filter(hasForm).map(({ name }) => name)
  assert.deepEqual(Object.keys(CASES).sort(), names.sort())
})

test('an item that is saved untouched, or typed as it is shown, is stored unchanged', async (context) => {
  const settings = [`admin.password=${PASSWORD}`, ...portSettings(await protocolPorts())]
  const node = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings })
  const api = await ConnectorApi.login(node.httpPort)
  const browser = await launchChromium()
  const page = await openPage(context, browser, `http://127.0.0.1:${node.httpPort}/`)
  context.after(() => browser.close())
  await logIn(page, PASSWORD)
  await page.getByRole('button', { name: 'Log out' }).waitFor()

  for (const [name, { store, at, opener = 'Edit', recreation }] of Object.entries(CASES))
    await context.test(name, async () => {
      const empty = await api.text('GET', '/resources')
      await api.ask(...store)
      const stored = await api.text('GET', '/resources')
      assert.notEqual(stored, empty)
      for (const size of [LAPTOP, PHONE]) {
        if (recreation !== undefined) await api.ask('DELETE', recreation[0])
        await visit(page, at)
        await page.reload()
        await page.getByRole('button', { name: opener, exact: true }).last().click()
        const dialog = page.getByRole('dialog', { name: opener })
        await dialog.locator('[type=submit]:enabled').waitFor()
        await fillIn(dialog, recreation?.[1] ?? {})
        if (size === LAPTOP) await checkLayout(page, `form ${name}`)
        await page.setViewportSize(size)
        await save(page, dialog)
        assert.equal(await api.text('GET', '/resources'), stored)
      }
    })
})
