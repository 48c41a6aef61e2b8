// SPDX-License-Identifier: Apache-2.0
// Gives `robustmq import` access to the standard streams and the configuration check.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ImportShell } from '#cli'
import { CryptoRandom, NodeHashing } from '#runtime'
import { readConfig } from '../configuration/configuration.ts'
import type { MessageProcess } from './message-shell.ts'

export function openImportShell(process: MessageProcess, files: ImportShell['files']): ImportShell {
  const { stdout, stderr } = process
  return {
    files,
    hashing: new NodeHashing(1),
    random: new CryptoRandom(),
    out: (text) =>
      new Promise((written, reject) => {
        const fail = ({ message }: Error): void => reject(new PlatformError(ERROR_CODES.invalid, `the output is incomplete: ${message}`))
        stdout.once('error', fail)
        stdout.write(text, (error) => (error ? fail(error) : written()))
      }),
    err: (text) => void stderr.write(text),
    validate,
    openMessageShell: async () => (await import('./message-shell.ts')).openMessageShell(process),
  }
}

async function validate(toml: string): Promise<readonly string[]> {
  const result = readConfig({ file: 'generated configuration', settings: [] }, { environment: {}, readFile: () => Buffer.from(toml) })
  if (result.kind === 'refused') return result.problems
  if (result.config.connector.length === 0) return []
  const { checkConnectors } = await import('../configuration/check-connectors.ts')
  return checkConnectors(result, {})
}
