// SPDX-License-Identifier: Apache-2.0
// What an operator does with the Kafka mirror named `old`.
import assert from 'node:assert/strict'
import type { GroupStatus, PartitionStatus } from '#contract/client/kafka-mirror'
import type { Connector } from '../../connector-api.ts'
import { eventually } from '../../eventually.ts'
import { ctlOf } from '../../node-ctl.ts'
import { runKcat } from '../kcat.ts'

/** `options` are added to every command. */
export async function mirrorAdminAt(httpPort: number, options = '') {
  const ctl = await ctlOf(httpPort)
  const done = (line: string): Promise<string> => ctl.done(`${line} ${options}`)
  const rows = <Row>(verb: string): Promise<readonly Row[]> => ctl.json(`connectors ${verb} old ${options}`)
  const show = (): Promise<Connector> => ctl.json(`connectors show old ${options}`)
  return {
    done,
    show,
    partitions: () => rows<PartitionStatus>('partitions'),
    groups: () => rows<GroupStatus>('groups'),
    /** Resolves with the standard output and error. */
    async output(line: string): Promise<string> {
      const { code, out, err } = await ctl.run(`${line} ${options}`)
      assert.equal(code, 0, `${line}: ${err}`)
      return out + err
    },
    async refused(line: string, reason: RegExp): Promise<void> {
      const { code, err } = await ctl.run(`${line} ${options}`)
      assert.notEqual(code, 0, line)
      assert.match(err, reason)
    },
    /** Retries at once whatever is blocked or waits for the next refresh, until the mirror is in this state. */
    until: (state: string, reason?: RegExp): Promise<Connector> =>
      eventually(
        async () => {
          await done('connectors resume old')
          const now = await show()
          assert.equal(now.state, state, JSON.stringify(now))
          if (reason !== undefined) assert.match(now.lastError?.message ?? '', reason)
          return now
        },
        { intervalMs: 500 },
      ),
    /** Waits until the partitions of a topic end at these offsets, and are level with the source. */
    untilEnds: (name: string, ends: readonly number[], timeoutMs = 60_000): Promise<void> =>
      eventually(
        async () =>
          assert.deepEqual(
            (await rows<PartitionStatus>('partitions')).filter(({ topic }) => topic === name),
            ends.map((end, partition) => ({ topic: name, partition, state: 'copying', end, sourceEnd: end, lag: 0 })),
          ),
        { timeoutMs, intervalMs: 100 },
      ),
  }
}

/** Each partition's committed records in order, with offset, time, key, headers and value. */
export const dump = async (bootstrap: string, topic: string, login = ''): Promise<readonly string[]> =>
  (await runKcat(bootstrap, `-C -e -q -Z -t ${topic} -f %p|%o|%T|%k|%h|%s\n${login}`)).toSorted(
    (a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10),
  )
