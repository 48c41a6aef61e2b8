// SPDX-License-Identifier: Apache-2.0
// The console in Chromium (Debian package `chromium`), for tests that use it as operators do.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import type { TestContext } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from 'playwright-core'

const CHROMIUM = '/usr/bin/chromium'
/** For whatever a page is waited for, on a machine that is slow and busy. */
const WAIT_MS_MAX = 120_000
const CARRIED_CELL = 3

export function launchChromium(): Promise<Browser> {
  assert.ok(existsSync(CHROMIUM), 'this test needs the Debian package chromium: apt-get install -y chromium')
  // A container has no right to make a sandbox, and root may not use one.
  return chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox'] })
}

/** A page, whose test fails when the browser has something to object to: the content policy, or an error that nobody caught. */
export async function openPage(
  context: TestContext,
  browser: Browser,
  address: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const page = await browser.newPage(options)
  page.setDefaultTimeout(WAIT_MS_MAX)
  const objections: string[] = []
  page.on('pageerror', (error) => objections.push(error.message))
  page.on('dialog', (dialog) => objections.push(`dialog: ${dialog.message()}`))
  page.on('console', (message) => {
    // Said of every answer that is a refusal, whatever the page makes of it.
    if (!message.text().startsWith('Failed to load resource')) objections.push(message.text())
  })
  context.after(async () => {
    await page.close()
    assert.deepEqual(objections, [])
  })
  await page.goto(address)
  return page
}

export async function logIn(page: Page, password: string, username = 'admin'): Promise<void> {
  await page.getByLabel('User name').fill(username)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}

/** `row`: of a connector. The cells before that of the carried messages may show the same number: those that wait, and their rate. */
export async function untilCarried(row: Locator, count: number): Promise<void> {
  await row.getByRole('cell').nth(CARRIED_CELL).getByText(String(count), { exact: true }).waitFor()
}
