// SPDX-License-Identifier: Apache-2.0
// Diagnostics and progress of an import. A warning names something that was left out or narrowed; an error cancels the import.

import { messageOf } from '#base/error'
import { decodeText } from '#base/text/text-file'
import { printable } from '../text/terminal-text.ts'
import type { ImportFiles } from './import-shell.ts'

const ERRORS_SHOWN_MAX = 100
const PROGRESS_STEP = 10_000

export class Report {
  readonly #write: (text: string) => void
  /** A line that applies to several listeners is reported once. */
  readonly #warnings = new Set<string>()
  #errors = 0

  constructor(write: (text: string) => void) {
    this.#write = write
  }

  get errors(): number {
    return this.#errors
  }

  get warnings(): number {
    return this.#warnings.size
  }

  /** `at` is a location such as 'FILE:LINE'. The text must not contain secrets. */
  warn(at: string, text: string): undefined {
    const line = `${at}: warning: ${text}`
    if (!this.#warnings.has(line)) this.info(line)
    this.#warnings.add(line)
  }

  error(at: string, text: string): undefined {
    if (++this.#errors <= ERRORS_SHOWN_MAX) this.info(`${at}: error: ${text}`)
  }

  /** Call it for every item. */
  progress(count: number, what: string): void {
    if (count % PROGRESS_STEP === 0) this.info(`${count} ${what}`)
  }

  info(text: string): void {
    this.#write(`${printable(text)}\n`)
  }
}

export const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

/** Reports an error and returns undefined if the file cannot be read or decoded. Without `encoding`, it must be UTF-8. */
export function readText(files: ImportFiles, path: string, report: Report, encoding?: string): string | undefined {
  let bytes: Uint8Array
  try {
    bytes = files.read(path)
    if (encoding !== undefined) bytes = Buffer.from(new TextDecoder(encoding, { fatal: true }).decode(bytes))
  } catch (error) {
    return report.error(path, `cannot be read: ${messageOf(error)}`)
  }
  if (ARCHIVE_MAGIC.test(Buffer.from(bytes.subarray(0, 4)).toString('hex')))
    return report.error(path, 'this is an archive or a workbook, not text: unpack it, or save the sheet as CSV')
  const decoded = decodeText(bytes)
  if (decoded.kind === 'text') return decoded.text
  return report.error(`${path}:${decoded.line}`, decoded.problem)
}

/** gzip, ZIP (also xlsx and ods) and xls. */
const ARCHIVE_MAGIC = /^(1f8b|504b0304|d0cf11e0)/

/** The result of an import. */
export interface Translation {
  readonly toml: string
  /** What it contains, such as '3 users'. */
  readonly summary: string
}
