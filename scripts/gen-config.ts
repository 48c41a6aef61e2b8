// SPDX-License-Identifier: Apache-2.0
// Writes the references of configuration keys, ctl commands and compatibility. With --check it only compares, and exits with 1 if a page is out of date.
import { readFileSync, writeFileSync } from 'node:fs'
import { COMPATIBILITY_PAGE, renderCompatibilityReference } from './compatibility-reference.ts'
import { REFERENCE_PAGE, renderReference } from './config-reference.ts'
import { CTL_PAGE, renderCtlReference } from './ctl-reference.ts'

const PAGES = {
  [REFERENCE_PAGE]: renderReference(),
  [CTL_PAGE]: renderCtlReference(),
  [COMPATIBILITY_PAGE]: renderCompatibilityReference(),
}

for (const [page, text] of Object.entries(PAGES)) {
  // This script runs from dist/scripts.
  const file = new URL(`../../${page}`, import.meta.url)
  if (!process.argv.includes('--check')) {
    writeFileSync(file, text)
  } else if (readFileSync(file, 'utf8') !== text) {
    process.stderr.write(`${page} is out of date: run npm run config\n`)
    process.exitCode = 1
  }
}
