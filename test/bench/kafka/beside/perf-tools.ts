// SPDX-License-Identifier: Apache-2.0
// kafka-producer-perf-test and kafka-consumer-perf-test, run by one JVM for all rows and systems.
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { until } from '../../../cluster/eventually.ts'
import { compileJava, JavaProcess } from '../../../cluster/java.ts'
import type { TestScope } from '../../../cluster/server-process.ts'

export interface Run {
  readonly records: number
  readonly seconds: number
  /** Acknowledgement latency. The consumer's tool measures no latency. */
  readonly p99Ms?: number
}

export class PerfTools {
  readonly #java: JavaProcess
  #groups = 0

  private constructor(java: JavaProcess) {
    this.#java = java
  }

  static async start(scope: TestScope): Promise<PerfTools> {
    const classPath = await compileJava('kafka', [resolve('test/bench/kafka/beside/PerfTools.java')])
    return new PerfTools(JavaProcess.start(scope, { classPath, main: 'PerfTools', jvmFlags: ['-Xms1g', '-Xmx1g', '-XX:+UseParallelGC'] }))
  }

  async createTopic(bootstrap: string, topic: string, partitions: number, replicas: number): Promise<void> {
    await this.#run('create', bootstrap, topic, partitions, replicas)
  }

  async deleteTopic(bootstrap: string, topic: string): Promise<void> {
    await this.#run('delete', bootstrap, topic)
  }

  async configureBrokers(bootstrap: string, name: string, value: string): Promise<void> {
    await this.#run('configure', bootstrap, name, value)
  }

  /** Fails unless every record is acknowledged. */
  async produce(bootstrap: string, topic: string, records: number, options: readonly (string | number)[]): Promise<Run> {
    const output = await this.#run('produce', '--bootstrap-server', bootstrap, '--topic', topic, '--num-records', records, ...options)
    const [, sent, perSecond, p99Ms] = /^(\d+) records sent, ([\d.]+) records\/sec.* (\d+) ms 99th/m.exec(output) ?? assert.fail(output)
    assert.equal(Number(sent), records, this.#java.stderr)
    return { records, seconds: records / Number(perSecond), p99Ms: Number(p99Ms) }
  }

  /** Reads the topic from its start in a new group. The time excludes joining the group. */
  async consume(bootstrap: string, topic: string, records: number): Promise<Run> {
    const options = ['--topic', topic, '--num-records', records, '--group', `group-${this.#groups++}`, '--hide-header']
    // Closing waits for the last fetch, which finds no records.
    const output = await this.#run('consume', '--bootstrap-server', bootstrap, ...options, '--command-property', 'fetch.max.wait.ms=50')
    const [, , , , consumed, , , fetchMs] = output.split(', ').map(Number)
    assert.equal(consumed, records, output)
    return { records, seconds: Number(fetchMs) / 1000 }
  }

  async #run(...words: readonly (string | number)[]): Promise<string> {
    const java = this.#java
    java.stdout = ''
    java.stdin.write(`${words.join('\t')}\n`)
    await until(() => java.stdout.endsWith('done\n') || java.child.exitCode !== null, { what: words.join(' '), intervalMs: 20 })
    assert.equal(java.child.exitCode, null, `${java.stdout}${java.stderr}`)
    return java.stdout
  }
}
