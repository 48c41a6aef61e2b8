// SPDX-License-Identifier: Apache-2.0
// The console in Chromium (Debian package `chromium`), for tests that use it as operators do.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import type { TestContext } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from 'playwright-core'

const CHROMIUM = '/usr/bin/chromium'
/** The timeout of every wait on a page. Allows for a slow, busy machine. */
const WAIT_MS_MAX = 120_000
const CARRIED_CELL = 3
export const LAPTOP = { width: 1280, height: 720 }
export const PHONE = { width: 390, height: 844 }

export function launchChromium(): Promise<Browser> {
  assert.ok(existsSync(CHROMIUM), 'this test needs the Debian package chromium: apt-get install -y chromium')
  // Chromium's sandbox works neither in a container nor as root.
  return chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox'] })
}

/** Opens a page. A Content Security Policy violation or an uncaught error fails the test. */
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
    // Chromium logs this for every HTTP error, even one that the page handles.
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

/** Waits for the sent count in a connector's `row`. The backlog and rate cells before it may show the same number. */
export async function untilCarried(row: Locator, count: number): Promise<void> {
  await row.getByRole('cell').nth(CARRIED_CELL).getByText(String(count), { exact: true }).waitFor()
}

/** Saves the page as NAME.png, if TEST_SCREENSHOTS names a directory. */
export async function screenshot(page: Page, name: string): Promise<void> {
  const directory = process.env['TEST_SCREENSHOTS']
  if (directory !== undefined) await page.screenshot({ path: `${directory}/${name}.png`, fullPage: true })
}

/** Waits for the dialog that lists the effects of a change, with `effect` among them, and accepts it. */
export async function acceptEffects(page: Page, effect: string | RegExp): Promise<void> {
  const dialog = page.getByRole('dialog', { name: 'Apply this change?' })
  await dialog.getByText(effect).first().waitFor()
  await dialog.getByRole('button', { name: 'Apply' }).click()
}

/** Types into the fields with these labels. */
export async function fillIn(form: Locator, fields: Readonly<Record<string, string>>): Promise<void> {
  for (const [label, text] of Object.entries(fields)) await form.getByLabel(label, { exact: true }).fill(text)
}

/** Follows a link of the menu, after expanding its group. */
export async function openSection(page: Page, name: string): Promise<void> {
  const link = page.getByRole('navigation', { name: 'Sections' }).getByRole('link', { name, exact: true, includeHidden: true })
  await link.waitFor({ state: 'attached' })
  if (!(await link.isVisible())) await link.locator('xpath=../summary').click()
  await link.click()
  await link.and(page.locator('[aria-current]')).waitFor({ state: 'attached' })
}

export const visit = (page: Page, path: string) => page.goto(new URL(`#/${path}`, page.url()).href)

/** No page, table or dialog scrolls sideways, on a phone or a laptop. */
export async function checkLayout(page: Page, name: string): Promise<void> {
  for (const size of [PHONE, LAPTOP]) {
    await page.setViewportSize(size)
    await screenshot(page, `${name.replaceAll(' ', '-')}-${size.width}`)
    const fits = await page.evaluate(
      "[...document.querySelectorAll('html, .table, dialog[open]')].every((box) => box.scrollWidth <= box.clientWidth)",
    )
    assert.ok(fits, `${name} at ${size.width}`)
  }
}
