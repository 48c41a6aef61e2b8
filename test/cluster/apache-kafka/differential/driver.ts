// SPDX-License-Identifier: Apache-2.0
// The test's end of Driver.java.
import { readdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { compileJava, JavaProcess } from '../../java.ts'
import type { TestScope } from '../../server-process.ts'

export type Side = 'kafka' | 'robustmq'
export type Both<T> = Readonly<Record<Side, T>>

export interface Answer {
  readonly result: unknown
  /** The message of the exception that the result names. */
  readonly message?: string | null
}

const SOURCES = resolve('test/cluster/apache-kafka/differential')
const FILES = readdirSync(SOURCES).filter((name) => name.endsWith('.java'))

export const compileDriver = (): Promise<string> =>
  compileJava(
    'kafka',
    FILES.map((name) => resolve(SOURCES, name)),
  )

export class Driver {
  readonly #java: JavaProcess
  readonly #waiting = new Map<number, { resolve(answer: Answer): void; reject(error: Error): void }>()
  #lastId = 0

  constructor(context: TestScope, classPath: string, bootstrap: Both<string>) {
    const operations = FILES.flatMap((name) => /^\w+Operations(?=\.java$)/.exec(name) ?? [])
    this.#java = JavaProcess.start(context, {
      classPath,
      main: 'Driver',
      args: [bootstrap.kafka, bootstrap.robustmq, ...operations],
    })
    createInterface({ input: this.#java.child.stdout }).on('line', (line) => {
      const { id, ...answer } = JSON.parse(line) as Answer & { readonly id: number }
      this.#waiting.get(id)?.resolve(answer)
      this.#waiting.delete(id)
    })
    void this.#java.exited.then(() => {
      for (const { reject } of this.#waiting.values()) reject(new Error(`the driver has exited:\n${this.#java.stderr}`))
    })
  }

  async run(side: Side, op: string, args: object): Promise<Answer> {
    const id = ++this.#lastId
    this.#java.stdin.write(`${JSON.stringify({ id, side, op, args })}\n`)
    const answer = await new Promise<Answer>((resolve, reject) => this.#waiting.set(id, { resolve, reject }))
    if ((answer.result as { error?: string } | null)?.error === 'DriverError') throw new Error(`${op}: ${answer.message}`)
    return answer
  }
}
