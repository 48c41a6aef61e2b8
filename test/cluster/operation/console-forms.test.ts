// SPDX-License-Identifier: Apache-2.0
// The console's forms in the hands of a hurried operator: conflicts, mistakes, and edits that must keep what they do not touch.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, checkLayout, fillIn, LAPTOP, launchChromium, logIn, openPage, PHONE, visit } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { portSettings, protocolPorts } from './protocol-clients.ts'

interface Fixture {
  readonly page: Page
  readonly api: ConnectorApi
  /** Differs between the runs of a step, for the names of its items. */
  readonly id: string
  readonly openTab: () => Promise<Page>
}

const button = (within: Page | Locator, name: string): Locator => within.getByRole('button', { name, exact: true })
const rowOf = (page: Page, name: string): Locator => page.getByRole('row', { name }).first()
const submit = (dialog: Locator) => dialog.locator('[type=submit]').click()
const shown = (api: ConnectorApi, path: string) => api.ask('GET', path) as Promise<Record<string, unknown>>

async function checkWidths(page: Page, name: string): Promise<void> {
  const size = page.viewportSize() ?? LAPTOP
  await checkLayout(page, name)
  await page.setViewportSize(size)
}

async function openForm(page: Page, opener: string, within: Page | Locator = page): Promise<Locator> {
  await button(within, opener).click()
  const dialog = page.getByRole('dialog', { name: opener })
  await dialog.locator('[type=submit]:enabled').waitFor()
  return dialog
}

/** Waits until the field has this error or warning beside it. */
async function untilNoted(dialog: Locator, label: string, text: string | RegExp): Promise<void> {
  const note = await dialog.getByLabel(label, { exact: true }).getAttribute('aria-describedby')
  await dialog.locator(`[id="${note}"]`).getByText(text).waitFor()
}

const STEPS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'a stale edit gets a conflict, keeps what was typed, and is then saved on top of the other': async ({ page, api, id, openTab }) => {
    const rule = { name: id, source: 'cluster', order: 0, permission: 'deny', action: 'publish', topics: [`${id}/#`] }
    await api.ask('PUT', `/rules/${id}`, { ...rule, name: undefined, source: undefined })
    const edit = async (tab: Page, fields: Record<string, string>): Promise<Locator> => {
      await visit(tab, 'access?show=rules')
      const dialog = await openForm(tab, 'Edit', rowOf(tab, id))
      await fillIn(dialog, fields)
      return dialog
    }
    const other = await openTab()
    const [first, second] = [await edit(other, { Order: '5' }), await edit(page, { Topics: `${id}/#\nsecret/#` })]
    await submit(first)
    await other.getByText(`ACL rule ${id} was saved`).waitFor()
    await submit(second)
    await second
      .getByRole('region', { name: 'Conflict' })
      .getByText(/Order is now\s*5/)
      .waitFor()
    assert.deepEqual(await shown(api, `/rules/${id}`), { ...rule, order: 5 })
    assert.equal(await second.getByLabel('Topics', { exact: true }).inputValue(), `${id}/#\nsecret/#`)
    await checkWidths(page, 'conflict')
    await submit(second)
    await page.getByText(`ACL rule ${id} was saved`).waitFor()
    assert.deepEqual(await shown(api, `/rules/${id}`), { ...rule, order: 5, topics: [`${id}/#`, 'secret/#'] })

    await button(rowOf(page, id), 'Delete').click()
    await page.getByRole('dialog').locator('button.danger:enabled').waitFor()
    await api.ask('PUT', `/rules/${id}`, { permission: 'deny', action: 'all', topics: ['changed'] })
    await button(page.getByRole('dialog'), 'Delete').click()
    await page.getByText('was changed since it was read').waitFor()
    assert.deepEqual((await shown(api, `/rules/${id}`))['topics'], ['changed'])
  },
  'editing one field of a transform keeps the line breaks of the others, and of its own other lines': async ({ page, api, id }) => {
    const set = { a: '1 // one\r\n\n+ 2 ', b: '"x = y"' }
    const settings = {
      type: 'republish',
      filter: `in/${id}`,
      where: 'payload.t > 30 // hot\n&& payload.ok',
      set,
      topic: 'out',
      payload: ' a\n b\n',
    }
    await api.set(id, settings)
    await visit(page, `transforms?name=${id}`)
    await page.getByRole('heading', { name: id }).waitFor()
    const fields = page.getByLabel('Fields', { exact: true })
    await fields.fill(`${await fields.inputValue()}\nc = 3 // three\n  + 4`)
    await checkWidths(page, 'transform')
    await button(page, 'Save').click()
    await page.getByText(`Transform ${id} was saved`).waitFor()
    assert.deepEqual((await shown(api, `/connectors/${id}`))['settings'], { ...settings, set: { ...set, c: '3 // three\n+ 4' } })
  },
  "clearing a source's topics removes its filter": async ({ page, api, id }) => {
    const settings = { type: 'mqtt-source', url: `mqtt://127.0.0.1:${await freePort()}` }
    await api.set(`source-${id}`, { ...settings, filter: 'remote/#' })
    await visit(page, 'connectors')
    const dialog = await openForm(page, 'Edit', rowOf(page, `source-${id}`))
    await fillIn(dialog, { Topics: '' })
    await submit(dialog)
    await page.getByText(`Connector source-${id} was saved`).waitFor()
    assert.deepEqual((await shown(api, `/connectors/source-${id}`))['settings'], settings)
  },
  'Enter in the sample payload previews it, and creates nothing': async ({ page, api, id }) => {
    await visit(page, 'connectors')
    const dialog = await openForm(page, 'Add a connector')
    await dialog.getByLabel('Type', { exact: true }).selectOption('file')
    await dialog.getByText('Test with a sample message').click()
    await fillIn(dialog, { Name: `file-${id}`, Topics: 'test', file: '../out', 'Sample payload': 'hello' })
    await submit(dialog)
    await untilNoted(dialog, 'file', 'Expected the name of a file')
    await fillIn(dialog, { file: 'out.jsonl' })
    await dialog.getByLabel('Sample payload').press('Enter')
    await dialog.getByText('"payload": "hello"').waitFor()
    await checkWidths(page, 'connector-form')
    assert.doesNotMatch(await api.text('GET', '/connectors'), new RegExp(`file-${id}`))
  },
  'mistakes are explained in plain words beside their fields': async ({ page, id }) => {
    const mistakes = [
      ['access?show=rules', 'Add rule', { Name: 'my rule' }, 'Name', 'Expected 1 to 128 letters, digits'],
      ['access?show=rules', 'Add rule', { Name: 'r', Order: 'first' }, 'Order', 'Expected a number'],
      ['queues', 'Create a queue', { Name: id, Arguments: 'x-message-ttl=abc' }, 'Arguments', /x-message-ttl.* a whole number from 0/],
      ['queues', 'Create a queue', { Name: id, Arguments: 'x-message-ttl' }, 'Arguments', 'Expected name=value'],
      ['topics?show=settings', 'Add settings', { Name: id, filter: 'a/#', max_age: 'long' }, 'max_age', 'Expected a duration'],
      ['tenants', 'Create tenant', { Name: id, connections: '-1' }, 'connections', 'Expected an integer from 0'],
    ] as const
    for (const [at, opener, fields, label, text] of mistakes) {
      await visit(page, at)
      const dialog = await openForm(page, opener)
      await fillIn(dialog, fields)
      await submit(dialog)
      await untilNoted(dialog, label, text)
      await checkWidths(page, `mistake ${label}`)
      await button(dialog, 'Cancel').click()
    }
  },
  'a queue with a mistyped dead-letter exchange gets a warning': async ({ page, id }) => {
    await visit(page, 'queues')
    const dialog = await openForm(page, 'Create a queue')
    await fillIn(dialog, { Name: id, Arguments: 'x-dead-letter-exchange=daed' })
    await submit(dialog)
    await page
      .getByRole('dialog', { name: 'Saved, with warnings' })
      .getByText(/'daed'.* does not exist/)
      .waitFor()
    await button(page, 'OK').click()
    await page.getByRole('heading', { name: id }).waitFor()
  },
  'replacing the schema of a filter names the old one, and a schema that a transform uses stays': async ({ page, api, id }) => {
    for (const name of ['old', 'new', 'used']) await api.ask('POST', `/schemas/${name}-${id}`, { type: 'avro', schema: '"string"' })
    await api.ask('PUT', `/topic-settings/${id}`, { settings: { filter: `${id}/#`, schema: `old-${id}` } })
    await visit(page, `schemas/new-${id}`)
    const dialog = await openForm(page, 'Use for topics')
    await fillIn(dialog, { Topics: `${id}/#` })
    await submit(dialog)
    await acceptEffects(page, `old-${id}`)
    await page.getByText('are now validated').waitFor()

    await api.set(`decoder-${id}`, { type: 'republish', filter: 'packed', decode: `used-${id}`, topic: 'plain' })
    await visit(page, 'schemas')
    await button(rowOf(page, `used-${id}`), 'Delete').click()
    await button(page.getByRole('dialog'), 'Delete').click()
    await page.getByRole('alert').getByText(`decoder-${id}`).waitFor()
    await api.ask('GET', `/schemas/used-${id}`)
  },
  'a ban needs a future time, in UTC, and white space in its value is pointed out': async ({ page, api, id }) => {
    await visit(page, 'access?show=bans')
    const dialog = await openForm(page, 'Add ban')
    await fillIn(dialog, { Value: `${id} `, Until: '2020-01-01T12:00' })
    await untilNoted(dialog, 'Value', 'white space')
    await submit(dialog)
    await untilNoted(dialog, 'Until', 'Expected a time in the future')
    await checkWidths(page, 'ban')
    await fillIn(dialog, { Until: '2099-01-01T12:00' })
    await submit(dialog)
    await acceptEffects(page, `so '${id}' is not banned`)
    await rowOf(page, id).getByText('12:00:00 UTC').waitFor()
    assert.equal(Date.parse(String((await shown(api, `/bans/client-id/${id}%20`))['until'])), Date.parse('2099-01-01T12:00:00Z'))
  },
  'a client whose ban has expired can be banned again': async ({ page, api, id }) => {
    const value = `again-${id}`
    await api.ask('POST', '/bans', { kind: 'client-id', value, until: 'now+1s' })
    await eventually(async () => assert.ok(!(await api.text('GET', '/bans')).includes(value)))
    await visit(page, `clients/${value}`)
    await submit(await openForm(page, 'Ban'))
    await page.getByText(`${value} is banned`).waitFor()
  },
  'permissions that are saved as the form opens grant nothing, and Lift returns the user to the ACL rules': async ({ page, api, id }) => {
    await api.ask('POST', '/users', { username: id, password: PASSWORD, allowAnonymous: true })
    await visit(page, `access?text=${id}`)
    await submit(await openForm(page, 'Set permissions'))
    await acceptEffects(page, id)
    await page.getByText(`The permissions of ${id} in / were set`).waitFor()
    assert.deepEqual(await shown(api, `/amqp/permissions/${id}`), {
      username: id,
      vhost: '/',
      configure: '',
      write: '',
      read: '',
      loopbackOnly: false,
    })
    await checkWidths(page, 'permissions')
    await button(page, 'Lift').click()
    await button(page.getByRole('dialog'), 'Lift').click()
    await rowOf(page, id).getByText('per ACL rules').waitFor()
    assert.equal((await shown(api, `/users/${id}`))['restricted'], false)
  },
  'the switch for anonymous clients and the configuration show the value in effect': async ({ page, api, id }) => {
    await api.ask('POST', '/users', { username: `other-${id}`, password: PASSWORD, allowAnonymous: true })
    await api.ask('DELETE', '/anonymous-access')
    await visit(page, 'configuration?text=security.allow_anonymous')
    await page.getByRole('row', { name: /^security.allow_anonymous (Value ?)?false/ }).waitFor()
    await visit(page, 'access?show=listeners')
    await page.getByRole('switch', { name: 'Accept anonymous clients', checked: false }).click()
    await acceptEffects(page, /anonymous/i)
    await page.getByRole('switch', { name: 'Accept anonymous clients', checked: true }).waitFor()
    await checkWidths(page, 'anonymous')
    assert.deepEqual(await shown(api, '/anonymous-access'), { allowed: true })
  },
}

test('the forms of the console', async (context) => {
  const settings = [`admin.password=${PASSWORD}`, ...portSettings(await protocolPorts())]
  const node = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings })
  const api = await ConnectorApi.login(node.httpPort)
  const browser = await launchChromium()
  context.after(() => browser.close())
  for (const [id, viewport] of Object.entries({ laptop: LAPTOP, phone: PHONE }))
    for (const [name, step] of Object.entries(STEPS))
      await context.test(`${name}, on a ${id}`, async (scope) => {
        const openTab = async (): Promise<Page> => {
          const page = await openPage(scope, browser, `http://127.0.0.1:${node.httpPort}/`, { viewport, timezoneId: 'Asia/Kolkata' })
          await logIn(page, PASSWORD)
          await page.getByRole('heading', { name: 'Overview' }).waitFor()
          return page
        }
        await step({ page: await openTab(), api, id, openTab })
      })
})
