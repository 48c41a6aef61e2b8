// SPDX-License-Identifier: Apache-2.0
// The console's notice of an upgrade that is not finalized, on a standalone node whose workers count as members.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { PREVIOUS_RELEASE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

test('an admin sees the countdown, and finalizes in the browser', async (context) => {
  const { executable } = buildReleased(PREVIOUS_RELEASE)
  const options = {
    context,
    directory: temporaryDirectory(context),
    settings: [`admin.password=${PASSWORD}`, 'broker.workers=2', 'engine.stripes=1'],
  }
  const released = await ServerProcess.start({ ...options, executable })
  assert.equal(await released.stop(), 0)
  const { httpPort } = await ServerProcess.start({ ...options, config: '[cluster]\nfinalize_after = "150m"\n' })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${httpPort}/#/cluster`)
  await logIn(page, PASSWORD)

  const notice = page.getByRole('region', { name: 'Upgrade' })
  await notice.getByText(/rollback to 0\.4\.0 is possible\. This ends in 2h \d+m, or with robustmq ctl cluster finalize\.$/).waitFor()
  await screenshot(page, 'upgrade')
  await notice.getByRole('button', { name: 'Finalize the upgrade' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Finalize', exact: true }).click()
  await notice.waitFor({ state: 'detached' })

  const api = await ConnectorApi.login(httpPort)
  const { state } = (await api.ask('GET', '/cluster/upgrade')) as { state: string }
  assert.equal(state, 'finalized')
})
