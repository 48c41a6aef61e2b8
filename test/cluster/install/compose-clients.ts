// SPDX-License-Identifier: Apache-2.0
// The command-line clients of each protocol, on one of the named hosts. Addresses are 'host:port', or 'user:password@host:port'.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { eventually } from '../eventually.ts'

let lastName = 0

export class Clients {
  readonly #prefix: readonly string[]

  constructor(prefix: readonly string[]) {
    this.#prefix = prefix
  }

  async run(words: readonly string[], input?: string): Promise<string> {
    const [program = '', ...rest] = [...this.#prefix, ...words]
    const running = promisify(execFile)(program, rest, { timeout: 60_000 })
    running.child.stdin?.end(input)
    return (await running).stdout.trim()
  }

  async checkMqtt(address: string): Promise<void> {
    const url = ['-L', `mqtt://${address}/topic/${++lastName}`]
    await this.run(['mosquitto_pub', ...url, '-q', '1', '-r', '-m', 'hello'])
    assert.equal(await this.run(['mosquitto_sub', ...url, '-C', '1']), 'hello')
  }

  async checkAmqp(address: string): Promise<void> {
    const [url, queue] = [`--url=amqp://${address}`, `queue-${++lastName}`]
    await this.run(['amqp-declare-queue', url, '-d', '-q', queue])
    await this.run(['amqp-publish', url, '-r', queue, '-b', 'hello'])
    assert.equal(await this.run(['amqp-consume', url, '-q', queue, '-c', '1', 'cat']), 'hello')
  }

  /** Each broker must advertise exactly these addresses. */
  async checkKafka(addresses: readonly string[], properties: readonly string[] = []): Promise<void> {
    const kcat = (address: string): readonly string[] => ['kcat', '-b', address, ...properties.flatMap((property) => ['-X', property])]
    for (const address of addresses)
      await eventually(async () => {
        const { brokers } = JSON.parse(await this.run([...kcat(address), '-L', '-J'])) as { brokers: { name: string }[] }
        assert.deepEqual(brokers.map(({ name }) => name).sort(), addresses)
      })
    const [client, topic] = [kcat(addresses.join()), `topic-${++lastName}`]
    await this.run([...client, '-P', '-t', topic], 'hello\n')
    assert.equal(await this.run([...client, '-X', 'auto.offset.reset=earliest', '-c', '1', '-G', topic, topic]), 'hello')
  }

  async httpStatus(address: string, path: string): Promise<number> {
    const script = 'http.get(process.argv[1], { agent: false }, (response) => console.log(String(response.resume().statusCode)))'
    return Number(await this.run([process.execPath, '-e', script, `http://${address}${path}`]))
  }
}
