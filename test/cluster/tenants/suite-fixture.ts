// SPDX-License-Identifier: Apache-2.0
// One fixture for all tests of a suite.
import { after, before } from 'node:test'
import { must } from '#base/assert'
import type { TestScope } from '../server-process.ts'
import { type FixtureOptions, TenantFixture } from './tenant-fixture.ts'

/** Starts one fixture for all tests of the enclosing suite, and runs `prepare` on it. Call the result inside a test. */
export function suiteFixture(
  options: (scope: TestScope) => FixtureOptions | Promise<FixtureOptions>,
  prepare: (fixture: TenantFixture) => Promise<void>,
): () => TenantFixture {
  const cleanups: (() => unknown)[] = []
  const scope: TestScope = { after: (cleanup) => void cleanups.push(cleanup) }
  let fixture: TenantFixture | undefined
  before(async () => {
    fixture = await TenantFixture.start(scope, await options(scope))
    await prepare(fixture)
  })
  after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup()
  })
  return () => must(fixture, 'the suite has started')
}
