// SPDX-License-Identifier: Apache-2.0
// Reads amqp.definitions_file, and words its problems as configuration errors.
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import { JsonFile } from '#base/text/json-file'
import { decodeText } from '#base/text/text-file'
import { RequestProblem } from '#contract/http/route'
import { DEFAULT_VHOST } from '../../../topology/model.ts'
import { type Definitions, parseDefinitions } from '../file-admin.ts'
import { DEFINITIONS_BYTES_MAX, warnOfParameters } from '../import-admin.ts'
import { ImportReport } from '../report.ts'
import { withImpliedVhosts } from './objects.ts'

/** Rejects with configInvalid. */
export async function readDefinitionsFile(files: FileReader, path: string, share: LoopShare) {
  let text = ''
  try {
    const decoded = decodeText(await files.read(path, DEFINITIONS_BYTES_MAX))
    if (decoded.kind === 'refused') throw new PlatformError(ERROR_CODES.invalid, decoded.problem)
    text = decoded.text
    const report = new ImportReport()
    const file = await parseDefinitions(Buffer.from(text), DEFAULT_VHOST, share, report)
    warnOfParameters(file, report)
    return { listed: file, file: withImpliedVhosts(file), text, warnings: report.warnings }
  } catch (error) {
    throw isPlatformError(error) ? fileError(path, text, error) : error
  }
}

/** `text` is the content of the file, for line numbers. */
export function fileError(path: string, text: string, error: PlatformError): PlatformError {
  const json = new JsonFile(path, text)
  const problems =
    error instanceof RequestProblem
      ? error.fields.map(({ field, message }) => json.describe(field.split('.').slice(1), message))
      : [`${path}: ${error.message}`]
  return new PlatformError(ERROR_CODES.configInvalid, `amqp.definitions_file ${problems.join('; ')}`)
}

/** Translates the positions of entries in `part` to those in the whole file. */
export function locateIn(file: Definitions, part: Definitions, { fields }: RequestProblem): RequestProblem {
  const locate = (_match: string, section: keyof Definitions, index: string): string =>
    `body.${section}.${(file[section] as readonly unknown[]).indexOf(part[section][Number(index)])}`
  return new RequestProblem(fields.map(({ field, message }) => ({ field: field.replace(/^body\.(\w+)\.(\d+)/, locate), message })))
}
