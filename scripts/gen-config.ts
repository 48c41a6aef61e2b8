// SPDX-License-Identifier: Apache-2.0
// Writes the reference of configuration keys. With --check it only compares, and exits with 1 if the page is out of date.
import { readFileSync, writeFileSync } from 'node:fs'
import { REFERENCE_PAGE, renderReference } from './config-reference.ts'

/** This script runs from dist/scripts. */
const file = new URL(`../../${REFERENCE_PAGE}`, import.meta.url)

if (!process.argv.includes('--check')) {
  writeFileSync(file, renderReference())
} else if (readFileSync(file, 'utf8') !== renderReference()) {
  process.stderr.write(`${REFERENCE_PAGE} is out of date: run npm run config\n`)
  process.exitCode = 1
}
