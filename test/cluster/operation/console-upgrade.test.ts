// SPDX-License-Identifier: Apache-2.0
// The console's notice of an upgrade that is not finalized, on a standalone node whose workers count as members, and its
// list of former behaviours.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { RELEASE_0_2_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

test('an admin sees the countdown and the risks of a rollback, finalizes, and adopts the defaults in the browser', async (context) => {
  const { executable } = buildReleased(RELEASE_0_2_0)
  const options = {
    context,
    directory: temporaryDirectory(context),
    settings: [`admin.password=${PASSWORD}`, 'broker.workers=2', 'engine.stripes=1'],
  }
  const released = await ServerProcess.start({ ...options, executable })
  const before = await ConnectorApi.login(released.httpPort)
  await before.ask('PUT', '/tenants/acme', { settings: { stored_bytes: '1GiB' } })
  await before.ask('POST', '/users', { username: 'ann', password: PASSWORD, allowAnonymous: false })
  assert.equal(await released.stop(), 0)
  const { httpPort } = await ServerProcess.start({ ...options, config: '[cluster]\nfinalize_after = "150m"\n' })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${httpPort}/#/cluster`)
  await logIn(page, PASSWORD)

  const notice = page.getByRole('region', { name: 'Upgrade' })
  await notice.getByText(/rollback to 0\.2\.0 is possible\. This ends in 2h \d+m, or with robustmq ctl cluster finalize\.$/).waitFor()
  await notice.getByRole('listitem').getByText('cluster.finalize_after').waitFor()
  await screenshot(page, 'upgrade')
  await notice.getByRole('button', { name: 'Finalize the upgrade' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Finalize', exact: true }).click()
  await notice.waitFor({ state: 'detached' })

  const api = await ConnectorApi.login(httpPort)
  const { state } = (await api.ask('GET', '/cluster/upgrade')) as { state: string }
  assert.equal(state, 'finalized')

  const summary = page.getByText('Former behaviours that still apply')
  await summary.click()
  const former = page.getByRole('region', { name: 'Former behaviours' })
  const rowOf = (name: string) => former.getByRole('row').filter({ hasText: name })
  await rowOf('scram-passwords').getByText('Set the passwords again').waitFor()
  await rowOf('kafka-acl-scope').getByRole('button', { name: 'Adopt' }).waitFor()
  await screenshot(page, 'former-behaviours')
  const dialog = page.getByRole('dialog')
  await rowOf('tenant-keep-unread').getByRole('button', { name: 'Adopt' }).click()
  await dialog.getByRole('button', { name: 'Adopt' }).click()
  await rowOf('tenant-keep-unread').waitFor({ state: 'detached' })
  const { settings } = (await api.ask('GET', '/tenants/acme')) as { settings: object }
  assert.deepEqual(settings, { stored_bytes: 2 ** 30, keep_unread: true })

  await api.ask('DELETE', '/users/ann')
  await former.getByRole('button', { name: 'Adopt all' }).click()
  await dialog.getByText('Kafka ACLs close a topic in every protocol').waitFor()
  await screenshot(page, 'adopt-all')
  await dialog.getByRole('button', { name: 'Adopt all' }).click()
  await summary.waitFor({ state: 'detached' })
})
