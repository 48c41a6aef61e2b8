// SPDX-License-Identifier: Apache-2.0
// Runs `robustmq import`. A configuration is printed only if it is complete and valid.
import { reportFailure } from '../message/message-command.ts'
import { usageError } from '../message/message-options.ts'
import { helpTable, type Option, option, optionRows, ParsedArgs, suggestOption, tokenize } from '../options.ts'
import { copyRetained, RETAINED_OPTIONS } from './copy-retained.ts'
import { EMQX_OPTIONS, importEmqx } from './emqx/import-emqx.ts'
import type { ImportShell } from './import-shell.ts'
import { importMosquitto } from './mosquitto/import-mosquitto.ts'
import { SourceFiles } from './mosquitto/source-files.ts'
import type { Translation } from './report.ts'
import { plural, Report } from './report.ts'

interface Importer {
  readonly name: string
  readonly positionals: readonly string[]
  readonly about: string
  readonly options: readonly Option[]
  /** Returns whether the import succeeded. */
  run(args: ParsedArgs, shell: ImportShell, report: Report): Promise<boolean>
}

export const IMPORTERS: readonly Importer[] = [
  {
    name: 'mosquitto',
    positionals: ['FILE'],
    about: 'Prints a configuration for mosquitto.conf, with its listeners, users, ACL rules and bridges.',
    options: [option('root', '--root DIRECTORY', 'Look up absolute paths below DIRECTORY, for files from a container or another machine')],
    run: (args, shell, report) =>
      print(importMosquitto(new SourceFiles(shell.files, report, args.positionals[0] ?? '', args.text('root') ?? '')), shell, report),
  },
  {
    name: 'emqx',
    positionals: ['FILE'],
    about: "Prints [[security.users]] tables for a CSV or JSON file of EMQX's users, or [[security.acl]] tables for its acl.conf.",
    options: EMQX_OPTIONS,
    run: (args, shell, report) => print(importEmqx(args.positionals[0] ?? '', args, shell, report), shell, report),
  },
  {
    name: 'retained',
    positionals: ['SOURCE-URL', 'TARGET-URL'],
    about: 'Copies retained messages between running MQTT brokers, such as mqtt://user@old:1883 and mqtt://localhost.',
    options: RETAINED_OPTIONS,
    run: async (args, { openMessageShell }, report) => {
      const shell = await openMessageShell()
      const interrupted = shell.interrupted.then(() => {
        report.info('interrupted: run the command again to complete the copy')
        return false
      })
      return Promise.race([copyRetained(args, shell, report), interrupted])
    },
  },
]

const usageOf = ({ name, positionals }: Importer): string => `robustmq import ${name} ${positionals.join(' ')}`

/** `words` are the arguments after the command. Returns the exit code. */
export async function runImportCommand(words: readonly string[], shell: ImportShell): Promise<0 | 1 | 2> {
  const importer = IMPORTERS.find(({ name }) => name === words[0]?.toLowerCase())
  const options = [...(importer?.options ?? []), option('help', '-h --help')]
  const args = new ParsedArgs(tokenize(words, options, importer === undefined ? 0 : 1), (name) => suggestOption(name, options))
  try {
    if (args.has('help')) {
      await shell.out(helpText(importer === undefined ? IMPORTERS : [importer]))
      return 0
    }
    if (importer === undefined)
      throw usageError('import takes mosquitto, emqx or retained; for RabbitMQ, use robustmq ctl definitions import')
    if (args.error !== undefined) throw usageError(args.error)
    if (args.positionals.length !== importer.positionals.length) throw usageError(`expected ${usageOf(importer)}`)
    return (await importer.run(args, shell, new Report(shell.err))) ? 0 : 1
  } catch (error) {
    return reportFailure('import', error, shell)
  }
}

async function print(translation: Translation | undefined, shell: ImportShell, report: Report): Promise<boolean> {
  if (translation !== undefined && report.errors === 0) {
    report.info('checking the configuration')
    for (const problem of await shell.validate(translation.toml)) report.error('robustmq', problem)
  }
  if (translation === undefined || report.errors > 0) {
    report.info(`nothing was imported: ${plural(report.errors, 'error')}`)
    return false
  }
  await shell.out(translation.toml)
  report.info(`imported ${translation.summary}; ${plural(report.warnings, 'warning')}`)
  return true
}

function helpText(importers: readonly Importer[]): string {
  const sections = importers.map((one) => `Usage: ${usageOf(one)} [OPTION]...\n\n${one.about}\n\n${helpTable(optionRows(one.options))}\n`)
  return `${sections.join('')}Whatever is not imported is named on standard error.\nExit codes: 0 success, possibly with warnings; 1 failure; 2 invalid usage.\n`
}
