// SPDX-License-Identifier: Apache-2.0
// The program's entry point: runs the command and exits with its code.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { resolve as resolvePath } from 'node:path'
import { assertNever } from '#base/assert'
import { oneCopyWarnings } from '#base/config/check/copies-check'
import { formatConfigError } from '#base/config/config-error'
import { defaultConfigFile } from '#base/config/environment'
import { foreignCredentialWarnings } from '#base/config/foreign-credentials'
import { exposureErrors, type LoadedConfig } from '#base/config/load'
import { quotedSecretWarnings } from '#base/config/quoted-secrets'
import type { Config } from '#base/config/schema'
import { renderEffective } from '#base/config/text/render'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { BUILD, VERSION } from '#base/version'
import { type CtlCommand, loadAdminCli, loadImportCommand, runBenchCommand, runMessageCommand, type Shell } from '#cli'
import { applyMemoryVariables, createSecretFile, NodeFileReader, readProgramCommit, saveCodeCache } from '#runtime'
import {
  type Command,
  type ConfigOptions,
  type HashAlgorithm,
  HELP,
  parseArguments,
  parseCtlArguments,
  type StartOptions,
} from './arguments.ts'
import { promptForPassword } from './command/password-prompt.ts'
import { openShell } from './command/shell.ts'
import { type ConfigResult, readConfig } from './configuration/configuration.ts'
import { LARGE_CONFIG_BYTES, readLargeConfig } from './configuration/large-configuration.ts'
import { CrashPath } from './crash-path.ts'
import { HostLink } from './embed/host-link.ts'
import { EXIT } from './exit.ts'

const invocation = parseArguments(process.argv.slice(2))
const host = invocation.kind === 'embedded' ? HostLink.open() : undefined
const crashPath = new CrashPath({
  say: printError,
  after: (delayMs, fire) => setTimeout(fire, delayMs),
  exit: (code) => process.exit(code),
  kill: () => process.kill(process.pid, 'SIGKILL'),
})

process.on('uncaughtException', crash)
process.on('unhandledRejection', crash)
void main()

async function main(): Promise<void> {
  const command = invocation.kind === 'shell' ? await parseCtlArguments(invocation.words) : invocation
  process.on('exit', (code) => code === EXIT.clean && saveCommandCode(command))
  await execute(command)
}

async function execute(command: Command): Promise<void> {
  switch (command.kind) {
    case 'misused':
      printError(`${command.problem} (robustmq --help shows the options)`)
      return process.exit(EXIT.usage)
    case 'ctl':
      return await flushAndExit((await runClusterCommand(command)) ? EXIT.clean : EXIT.failure)
    case 'shell':
      return await flushAndExit(await (await loadAdminCli()).runAdminCommand(command.words, shell()))
    case 'ctl-misused':
      printError(command.problem)
      process.stderr.write('See robustmq ctl cluster --help\n')
      return process.exit(EXIT.usage)
    case 'ctl-help':
      process.stdout.write((await loadAdminCli()).helpText('cluster'))
      return process.exit(EXIT.clean)
    case 'help':
      process.stdout.write(HELP)
      return process.exit(EXIT.clean)
    case 'version':
      process.stdout.write(`robustmq ${VERSION}\n`)
      if (command.isVerbose) process.stdout.write(`commit ${readProgramCommit() ?? 'unknown'}\nbuild ${BUILD}\n`)
      return process.exit(EXIT.clean)
    case 'hash-password':
      return process.exit((await hash(command.form)) ? EXIT.clean : EXIT.usage)
    case 'check':
      return process.exit((await check(command)) ? EXIT.clean : EXIT.usage)
    case 'print-config':
      process.stdout.write(renderEffective(load(command).settings))
      return await flushAndExit(EXIT.clean)
    case 'run':
      return await run(command)
    case 'embedded':
      return await runEmbedded()
    case 'worker': {
      const { runWorker } = await import('./run-worker.ts')
      if (await runWorker({ crashPath, crash, say: printError })) return
      printError('--worker is for processes that a node starts itself: set broker.workers')
      return process.exit(EXIT.usage)
    }
    case 'quic':
      if ((await import('#runtime')).runQuic()) return
      printError('--quic-process is for a process that a node starts itself: set mqtt.quic_port')
      return process.exit(EXIT.usage)
    case 'rescue':
      if ((await import('./rescue/restored-copy.ts')).serveRescue(process.env, crash)) return
      printError('--rescue-process is for a process that a node starts itself: run robustmq ctl backups rescue')
      return process.exit(EXIT.usage)
    case 'recover':
    case 'restore':
    case 'point-restore':
    case 'archive-restore':
      return process.exit(await printOutcome(restore(command)))
    case 'import':
      return process.exit(await runImport(command.words))
    case 'message': {
      const { openMessageShell } = await import('./command/message-shell.ts')
      const shell = openMessageShell(process)
      if (command.verb === 'bench') return process.exit(await runBenchCommand(command.words, shell))
      return process.exit(await runMessageCommand(command.verb, command.words, shell))
    }
    default:
      return assertNever(command)
  }
}

/** A node saves its code when it is ready instead, because it changes V8's flags and may be killed. */
function saveCommandCode({ kind }: Command): void {
  if (kind === 'run' || kind === 'embedded' || kind === 'worker' || kind === 'quic') return
  saveCodeCache(kind === 'shell' || kind === 'ctl' || kind === 'message' ? kind : 'otherCommand')
}

async function run(command: ConfigOptions & StartOptions): Promise<void> {
  applyMemoryVariables()
  const loaded = await nodeConfigOrExit(read(command))
  if (command.createSecret) await createSecret(loaded.config.cluster)
  const { runNode } = await import('./run-node.ts')
  await runNode(loaded, {
    crashPath,
    crash,
    readAgain: (clock, running, runtime) =>
      readAgain({ ...command, file: command.file ?? defaultConfigFile(process.env), runtime }, clock, running),
    say: printError,
    warnings: [...environmentWarnings(loaded), ...oneCopyWarnings(loaded.config)],
    onReady: undefined,
    worker: undefined,
  })
}

/** Whether the configuration, and the files that it names, are valid, and need no edit for an upgrade. */
async function check(command: ConfigOptions): Promise<boolean> {
  const { checkFiles } = await import('./configuration/check-files.ts')
  const { withStoredCounts } = await import('./cluster/cluster-counts.ts')
  const { withAssignedId } = await import('./cluster/assigned-id.ts')
  const files = new NodeFileReader()
  const loaded = await withAssignedId(files, await nodeConfigOrExit(read(command)))
  const { config } = await withStoredCounts(files, loaded)
  const problems = [...(await checkFiles(files, config)), ...(await upgradeProblems(files, { ...loaded, config }))]
  for (const problem of problems) printError(problem)
  for (const error of exposureErrors(loaded, 'unless the cluster stores users and refuses anonymous clients'))
    printError(`warning: ${formatConfigError(error)}`)
  for (const warning of oneCopyWarnings(loaded.config)) printError(`warning: ${warning}`)
  warnOfEnvironment(loaded)
  if (problems.length === 0) process.stdout.write('the configuration is valid\n')
  return problems.length === 0
}

/** Only a node with data can need an edit, and the check loads most of the server. */
async function upgradeProblems(files: NodeFileReader, loaded: LoadedConfig): Promise<readonly string[]> {
  const { tenant, connector, dataPath } = loaded.config
  const hasObjects = tenant.length + connector.length > 0
  if (!hasObjects && (await files.stamp(dataPath)) === undefined) return []
  const { checkUpgrade } = await import('./migration/offline-check.ts')
  try {
    return await checkUpgrade(files, loaded)
  } catch (error) {
    if (!isPlatformError(error)) throw error
    const problem = `cannot tell whether the upgrade needs an edit; run this as the node's user: ${error.message}`
    // Only tenants and connectors can keep the node from starting.
    if (!hasObjects) printError(`warning: ${problem}`)
    return hasObjects ? [problem] : []
  }
}

async function runEmbedded(): Promise<void> {
  if (host === undefined) {
    printError("--embedded is for nodes that an application starts: import { startNode } from 'robustmq'")
    return process.exit(EXIT.usage)
  }
  const setup = await host.receiveSetup()
  const { embeddedConfigReader, portsOf } = await import('./embed/embedded-config.ts')
  const readEmbedded = await embeddedConfigReader(setup)
  const loaded = await nodeConfigOrExit(readEmbedded())
  const { runNode } = await import('./run-node.ts')
  await runNode(loaded, {
    crashPath,
    crash,
    readAgain: (_clock, _running, runtime) => withConnectors(readEmbedded(runtime)),
    say: printError,
    warnings: oneCopyWarnings(loaded.config),
    onReady: (addresses) => host.ready(portsOf(loaded, addresses)),
    worker: undefined,
  })
}

/** Returns the exit code, once all diagnostics are written. */
async function runImport(words: readonly string[]): Promise<number> {
  const [{ runImportCommand }, { openImportShell }] = await Promise.all([loadImportCommand(), import('./command/import-shell.ts')])
  const files = {
    read: (path: string) => readFileSync(path),
    list: (path: string) => readdirSync(path),
    exists: existsSync,
    resolve: resolvePath,
  }
  const code = await runImportCommand(words, openImportShell(process, files))
  await new Promise((resolve) => process.stderr.write('', resolve))
  return code
}

/** Returns the report to print. */
async function restore(
  command: Extract<Command, { readonly kind: 'recover' | 'restore' | 'point-restore' | 'archive-restore' }>,
): Promise<string> {
  if (command.kind === 'recover') {
    const { recoverNode } = await import('./command/recover/recovery.ts')
    return await recoverNode(load(command), crash)
  }
  const shell = { environment: process.env, crash, say: printError }
  if (command.kind === 'archive-restore') {
    const { restoreFromArchives } = await import('./command/archive-restore.ts')
    return await restoreFromArchives(command, load(command), shell)
  }
  if (command.kind === 'point-restore') {
    const { restorePoint } = await import('./command/point-restore.ts')
    return await restorePoint(command, load(command), shell)
  }
  const { checkBackup, restoreNode } = await import('./command/restore.ts')
  return await (command.isCheck ? checkBackup(command.backup) : restoreNode(command, load(command), shell))
}

/** Reads a password and prints its hash. Returns false if none was entered. */
async function hash(form: HashAlgorithm): Promise<boolean> {
  const { hashPassword, readPassword } = await import('./command/hash-password.ts')
  const { stdin, stderr } = process
  const password = stdin.isTTY ? await promptForPassword(stdin, (text) => stderr.write(text)) : await readPassword(stdin)
  const isGiven = password !== undefined && password.length > 0
  if (isGiven) process.stdout.write(await hashPassword(form, password))
  else printError('no password was given')
  return isGiven
}

/** Prints the report or the error, and returns the exit code. */
async function printOutcome(work: Promise<string>): Promise<number> {
  try {
    const text = await work
    await new Promise((resolve) => process.stdout.write(text, resolve))
    return EXIT.clean
  } catch (error) {
    if (!isPlatformError(error)) throw error
    printError(error.message)
    return error.code === ERROR_CODES.configInvalid ? EXIT.usage : EXIT.failure
  }
}

/** Loads the configuration, or prints all its errors and exits. */
function load(options: ConfigOptions, requiredSecrets?: readonly string[]): LoadedConfig {
  return configOrExit(read(options, requiredSecrets))
}

/** Like `configOrExit`, but also validates the connectors and the exposed listeners. */
async function nodeConfigOrExit(reading: ConfigResult): Promise<LoadedConfig> {
  const loaded = configOrExit(await withConnectors(reading))
  const { checkExposureOffline } = await import('./configuration/exposure-check.ts')
  const problems = await checkExposureOffline(new NodeFileReader(), loaded)
  if (problems.length === 0) return loaded
  warnOfEnvironment(loaded)
  return configOrExit({ kind: 'refused', problems })
}

function environmentWarnings(loaded: LoadedConfig): readonly string[] {
  return [...foreignCredentialWarnings(loaded, process.env), ...quotedSecretWarnings(loaded, process.env)]
}

/** The environment of an embedded node is that of its application. */
function warnOfEnvironment(loaded: LoadedConfig): void {
  if (host === undefined) for (const warning of environmentWarnings(loaded)) printError(`warning: ${warning}`)
}

function configOrExit(reading: ConfigResult): LoadedConfig {
  if (reading.kind === 'loaded') return reading
  for (const problem of reading.problems) printError(problem)
  process.exit(EXIT.usage)
}

function read(options: ConfigOptions, requiredSecrets?: readonly string[]): ConfigResult {
  return readConfig(options, { environment: process.env, readFile: (name) => readFileSync(name), requiredSecrets })
}

/** Exits if the file cannot be created. */
async function createSecret({ secretFile }: Config['cluster']): Promise<void> {
  if (secretFile === '') {
    printError('--create-secret needs cluster.secret_file, which names the file')
    return process.exit(EXIT.usage)
  }
  try {
    if (await createSecretFile(secretFile)) printError(`wrote a new secret for the cluster to ${secretFile}`)
  } catch (error) {
    if (!isPlatformError(error)) throw error
    printError(error.message)
    process.exit(EXIT.usage)
  }
}

async function readAgain(options: ConfigOptions, clock: Clock, running: LoadedConfig): Promise<ConfigResult> {
  return await withConnectors(isLargeConfig(options) ? await readLargeConfig(options, clock, running) : read(options))
}

/** Validates the connector and link tables. The connector code is only loaded if there are any. */
async function withConnectors(reading: ConfigResult): Promise<ConfigResult> {
  if (reading.kind === 'refused' || reading.config.connector.length + reading.config.link.length === 0) return reading
  const { checkConnectors } = await import('./configuration/check-connectors.ts')
  const problems = await checkConnectors(reading, process.env)
  return problems.length === 0 ? reading : { kind: 'refused', problems }
}

function isLargeConfig({ file }: ConfigOptions): boolean {
  try {
    return file !== undefined && statSync(file).size >= LARGE_CONFIG_BYTES
  } catch {
    // `readConfig` reports why the file is unreadable.
    return false
  }
}

/** Long output to a pipe is written asynchronously, and an immediate exit would truncate it. */
async function flushAndExit(code: number): Promise<never> {
  await new Promise((resolve) => process.stdout.write('', resolve))
  process.exit(code)
}

function shell(): Shell {
  const { env: environment, stdin: input, stdout: output, stderr: errors } = process
  // `robustmq ctl … | head` ends when head does.
  output.on('error', () => process.exit(EXIT.clean))
  return openShell({ environment, input, output, errors, signals: process }, (options) => load(options, []).config)
}

async function runClusterCommand(command: CtlCommand): Promise<boolean> {
  const terminal = shell()
  const { runAdminCommand, wordsForContext, wordsForLogin } = await loadAdminCli()
  const run = async (words: readonly string[]): Promise<boolean> => (await runAdminCommand(words, terminal)) === EXIT.clean
  try {
    const ofContext = await wordsForContext(command, terminal)
    if (ofContext !== undefined) return await run(ofContext)
    const { withAssignedId } = await import('./cluster/assigned-id.ts')
    const { config } = await withAssignedId(new NodeFileReader(), load(command.options, ['cluster.secret', 'cluster.join_token']))
    const { runOperatorCommand, standaloneEquivalent } = await import('./command/ctl.ts')
    const ofLogin = config.metaAddrs.length === 0 ? await wordsForLogin(command, terminal) : undefined
    if (ofLogin !== undefined) return await run(ofLogin)
    const equivalent = standaloneEquivalent(command, config, defaultConfigFile(process.env))
    if (equivalent === undefined) return await runOperatorCommand(command, config, terminal)
    printError('this is a standalone node, so its status is that of robustmq ctl nodes')
    return await run(equivalent)
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
    printError(error.message)
    return process.exit(EXIT.usage)
  }
}

function printError(line: string): void {
  if (!host?.report(line)) process.stderr.write(`robustmq: ${line}\n`)
}

/** Every unhandled error terminates the process. */
function crash(reason: unknown): void {
  crashPath.crash(reason, EXIT.failure)
}
