// SPDX-License-Identifier: Apache-2.0
// The console for a cluster's operator who manages tenants, and for a tenant's operator.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { acceptEffects, fillIn, launchChromium, logIn, openPage, openSection, screenshot } from '../console-browser.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { TenantFixture } from './tenant-fixture.ts'

it("a tenant is created, selected, suspended and deleted, and its operator's pages all work", async (context) => {
  const archive = ['cold', 'lake'].map((name) => ({ name, type: 'directory', path: temporaryDirectory(context) }))
  const fixture = await TenantFixture.start(context, { settings: [`mqtt.ws_port=${await freePort()}`], config: { archive } })
  const address = `http://127.0.0.1:${fixture.at().process.httpPort}/`
  const browser = await launchChromium()
  const admin = await openPage(context, browser, `${address}#/tenants`)
  const own = await openPage(context, browser, address)
  context.after(() => browser.close())
  const press = (name: string) => admin.getByRole('button', { name, exact: true }).last().click()

  await logIn(admin, PASSWORD)
  await press('Create tenant')
  await admin.getByLabel('Name', { exact: true }).fill('acme')
  await admin.getByText('More settings').click()
  const quotas = { connections: '5000', stored_bytes: '50GiB', archived_bytes: '1GiB' }
  await fillIn(admin.getByRole('dialog'), { ...quotas, archives: 'cold\nlake', connector_hosts: 'db.acme.example\n10.1.0.0/16' })
  await press('Create')
  await acceptEffects(admin, 'may reach db.acme.example')
  await admin.getByRole('link', { name: 'acme' }).click()
  await admin.getByRole('row', { name: /^connections 0 5,000/ }).waitFor()
  await admin.getByRole('row', { name: /^archived_bytes 0 .* 1(\.0+)? GiB/ }).waitFor()
  await admin.getByText('cold, lake', { exact: true }).waitFor()
  await screenshot(admin, 'tenant')
  const ann = await fixture.createUser('acme', 'ann')
  await fixture.at(1, 'acme').api.ask('POST', '/operators', { username: 'bo', password: PASSWORD, role: 'admin' })
  await press('Open')
  await openSection(admin, 'Access')
  await admin.getByRole('row', { name: /^ann/ }).waitFor()
  await admin.getByLabel('Tenant', { exact: true }).selectOption('')
  await admin.getByText('There are no users.').waitFor()

  const failures: string[] = []
  own.on('response', (response) => response.status() >= 400 && failures.push(`${response.status()} ${response.url()}`))
  await logIn(own, PASSWORD, 'acme+bo')
  await own.getByRole('table', { name: 'Usage' }).waitFor()
  await screenshot(own, 'tenant-overview')
  const links = await own.getByRole('navigation', { name: 'Sections' }).locator('a[href^="#"]').all()
  const names = await Promise.all(links.map((link) => link.textContent()))
  assert.deepEqual(
    ['Cluster', 'Tenants', 'Configuration', 'Access', 'Audit'].filter((name) => names.includes(name)),
    ['Access', 'Audit'],
  )
  for (const name of names) {
    await openSection(own, name ?? '')
    for (const tab of await own.getByRole('navigation', { name: 'Tabs' }).getByRole('link').all()) await tab.click()
  }
  await openSection(own, 'MQTT client')
  await own.getByLabel('User name').fill('ann')
  await own.getByLabel('Password').fill(ann.password)
  await own.getByRole('button', { name: 'Connect' }).click()
  await own.getByText('Connected', { exact: true }).waitFor()
  assert.deepEqual(failures, [])

  await admin.goto(`${address}#/tenants/acme`)
  await press('Suspend')
  await admin.getByRole('dialog').getByRole('button', { name: 'Suspend' }).click()
  await own.getByRole('dialog', { name: 'Log in again' }).waitFor()
  await press('Delete tenant')
  await admin.getByLabel('Name of the tenant').fill('acme')
  await press('Delete')
  await acceptEffects(admin, 'are erased')
  await admin.getByText('There is only the tenant default.').waitFor()
})
