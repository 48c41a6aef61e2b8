// SPDX-License-Identifier: Apache-2.0
// Java programs as child processes of a test, on the Maven artifacts that the full tier has installed.
import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Writable } from 'node:stream'
import { promisify } from 'node:util'
import { until, type WaitOptions } from './eventually.ts'
import { rememberLog } from './node-logs.ts'
import { requireRunning, type TestScope } from './server-process.ts'

/** A reason to skip, or false. */
export const withoutJava: string | false = process.env['TEST_JARS'] ? false : 'the full tier installs the Java libraries'

/** Short runs spend most of their CPU time on the optimizing compiler and parallel collector, which these flags turn off. */
const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData', '-Xmx1g']
const QUIET_LOGS = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'

const directoryOf = (jars: string): string => join(process.env['TEST_JARS'] ?? assert.fail(withoutJava || undefined), jars)

/** The class path of an entry of a jars.json. */
export const classPath = (jars: string): string => join(directoryOf(jars), 'lib', '*')

/** Compiles the source files, unless an earlier test has. Resolves with a class path of the classes and the libraries. */
export async function compileJava(jars: string, sourceFiles: readonly string[]): Promise<string> {
  const hash = createHash('sha256')
  for (const file of sourceFiles) hash.update(readFileSync(file))
  const classes = join(directoryOf(jars), `classes-${hash.digest('hex').slice(0, 16)}`)
  if (!existsSync(classes)) {
    const output = mkdtempSync(`${classes}-`)
    const flags = [...QUICK_START.map((flag) => `-J${flag}`), '-proc:none', '-parameters', '-encoding', 'UTF-8']
    await promisify(execFile)('javac', [...flags, '-cp', classPath(jars), '-d', output, ...sourceFiles])
    // A concurrent test may have compiled the same files meanwhile.
    if (existsSync(classes)) rmSync(output, { recursive: true })
    else renameSync(output, classes)
  }
  return [classes, classPath(jars)].join(delimiter)
}

export interface JavaOptions {
  readonly classPath: string
  readonly main: string
  readonly args?: readonly string[]
  /** System properties. */
  readonly properties?: Readonly<Record<string, string>>
  /** Replaces the flags for a quick start. */
  readonly jvmFlags?: readonly string[] | undefined
}

export class JavaProcess {
  stdout = ''
  stderr = ''
  /** The exit code, or the signal that ended the process. */
  readonly exited: Promise<number | string>
  readonly child: ChildProcessWithoutNullStreams

  private constructor(child: ChildProcessWithoutNullStreams) {
    this.child = child
    for (const stream of ['stdout', 'stderr'] as const) child[stream].setEncoding('utf8').on('data', (text) => (this[stream] += text))
    this.exited = once(child, 'close').then(([code, signal]) => code ?? signal)
  }

  /** The process is killed when the test ends. */
  static start(context: TestScope, { classPath, main, args = [], properties = {}, jvmFlags = QUICK_START }: JavaOptions): JavaProcess {
    requireRunning(context)
    const defined = Object.entries(properties).map(([name, value]) => `-D${name}=${value}`)
    const java = new JavaProcess(
      spawn('java', [...jvmFlags, '-Dfile.encoding=UTF-8', QUIET_LOGS, ...defined, '-cp', classPath, main, ...args]),
    )
    rememberLog(`${main} (pid ${java.pid})`, () => java.stderr)
    context.after(() => java.kill())
    return java
  }

  get pid(): number {
    return this.child.pid as number
  }

  get stdin(): Writable {
    return this.child.stdin
  }

  /** Resolves when the text appears in the output, and rejects if the process exits without writing it. */
  async untilWritten(text: string, wait?: WaitOptions): Promise<void> {
    const isWritten = (): boolean => this.stdout.includes(text) || this.stderr.includes(text)
    let hasExited = false
    void this.exited.then(() => (hasExited = true))
    await until(() => hasExited || isWritten(), { ...wait, what: `pid ${this.pid} has not written '${text}'` })
    assert.ok(isWritten(), `pid ${this.pid} ended before it wrote '${text}':\n${this.stderr}`)
  }

  /** Resolves when the process has exited. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.child.kill(signal)
    await this.exited
  }
}

/** Runs a program, which must succeed, and resolves with its standard output. */
export async function runJava(context: TestScope, options: JavaOptions & { readonly input?: string }): Promise<string> {
  const java = JavaProcess.start(context, options)
  java.stdin.end(options.input)
  assert.equal(await java.exited, 0, `${options.main} ${options.args?.join(' ') ?? ''} failed:\n${java.stdout}${java.stderr}`)
  return java.stdout
}
