// SPDX-License-Identifier: Apache-2.0
// The order of cursor saves: shared subscriptions must be saved before a session's cursor releases their messages.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Cursor } from '#contract/record/session'
import { CursorSaver, type CursorSource, type UnsavedCursors } from '../../../../src/messaging/consumer/cursor-saver.ts'
import { ManualClock, settled } from '../../engine/engine-node.ts'

interface Save {
  readonly uid: number
  readonly cursors: readonly Cursor[]
}

class Source implements CursorSource {
  readonly uid: number
  readonly epoch = 1
  readonly before: readonly Source[]
  stored = true
  /** The value of the source's cursor. */
  next = 0

  constructor(uid: number, before: readonly Source[] = []) {
    this.uid = uid
    this.before = before
  }

  readonly marks: number[] = []

  unsaved(): UnsavedCursors {
    return { cursors: [{ log: 0, next: this.next, seen: this.next, inFlight: [] }], mark: this.next }
  }

  saved(mark: number): void {
    this.marks.push(mark)
  }
}

function createSaver() {
  const clock = new ManualClock()
  const writes: { readonly saved: string; readonly commit: () => void; readonly fail: (code: ErrorCode) => void }[] = []
  const logger = { log: () => {}, scope: () => logger }
  const saveCursors = (saves: readonly Save[]): Promise<readonly number[]> =>
    new Promise((resolve, reject) => {
      writes.push({
        saved: saves.map(({ uid, cursors }) => `${uid}@${cursors[0]?.next}`).join(' '),
        commit: () => resolve([]),
        fail: (code) => reject(new PlatformError(code, 'it was not saved')),
      })
    })
  return { saver: new CursorSaver({ saveCursors }, clock, logger), clock, writes }
}

const commitNext = async (writes: { readonly saved: string; readonly commit: () => void }[]): Promise<string | undefined> => {
  const write = writes.shift()
  write?.commit()
  await settled()
  return write?.saved
}

test('messages withdrawn from a source while its groups were being saved are left out of its save', async () => {
  const { saver, writes } = createSaver()
  const answers = [true, false]
  const group = Object.assign(new Source(9), {
    save: async () => {
      // Another broker now owns the group, so unsent messages are withdrawn.
      if (answers[0] === true) session.next = 7
      return answers.shift() === true
    },
  })
  const session = new Source(1, [group])
  session.next = 5
  const saved = saver.saveNow(session)
  await settled()
  assert.equal(await commitNext(writes), '1@7')
  await saved
  assert.deepEqual([answers, session.marks], [[], [7]])
})

test('a source is saved after its groups, with the state captured before theirs', async () => {
  const { saver, writes } = createSaver()
  const group = new Source(9)
  const session = new Source(1, [group])
  let isDone = false
  void saver.saveNow(session).then(() => {
    isDone = true
  })
  session.next = 5
  group.next = 5
  await settled()
  assert.equal(await commitNext(writes), '9@5', 'the group knows of everything that the session has finished')
  assert.equal(isDone, false)
  assert.equal(await commitNext(writes), '1@0')
  assert.equal(isDone, true)
})

test('a later save of the same source never overtakes an earlier one', async () => {
  const { saver, writes } = createSaver()
  const session = new Source(1, [new Source(9)])
  void saver.saveNow(session)
  session.next = 1
  void saver.saveNow(session)
  await settled()
  const order: (string | undefined)[] = []
  while (writes.length > 0) order.push(await commitNext(writes))
  assert.deepEqual(order, ['9@0', '1@0', '9@0', '1@1'])
})

test('one save of a group serves all waiters', async () => {
  const { saver, writes } = createSaver()
  const group = new Source(9)
  for (const uid of [1, 2, 3]) void saver.saveNow(new Source(uid, [group]))
  await settled()
  assert.deepEqual(
    writes.map(({ saved }) => saved),
    ['9@0'],
  )
  await commitNext(writes)
  assert.deepEqual(
    writes.map(({ saved }) => saved),
    ['1@0', '2@0', '3@0'],
  )
})

test('a non-persistent session saves only its groups', async () => {
  const { saver, writes } = createSaver()
  const session = new Source(1, [new Source(9)])
  session.stored = false
  const saving = saver.saveNow(session)
  await settled()
  assert.equal(await commitNext(writes), '9@0')
  await saving
  assert.equal(writes.length, 0)
})

test('changed cursors are saved within 100 ms, each group once and before the sessions that depend on it', async () => {
  const { saver, clock, writes } = createSaver()
  const group = new Source(9)
  const sources = [new Source(1, [group]), new Source(2), group]
  for (const source of sources) saver.mark(source)
  await clock.pass(100)
  assert.equal(await commitNext(writes), '2@0')
  assert.equal(await commitNext(writes), '9@0')
  assert.equal(await commitNext(writes), '1@0')
  assert.equal(writes.length, 0)
})

test('a group that has lost its record meanwhile is left out', async () => {
  const { saver, writes } = createSaver()
  const group = new Source(9)
  void saver.saveNow(new Source(1, [group]))
  group.stored = false
  await settled()
  assert.equal(await commitNext(writes), '1@0')
})

test('a source is notified only after its save commits', async () => {
  const { saver, writes } = createSaver()
  const session = new Source(1)
  session.next = 5
  const saving = saver.saveNow(session)
  session.next = 6
  await settled()
  assert.deepEqual(session.marks, [])
  await commitNext(writes)
  await saving
  assert.deepEqual(session.marks, [5])
})

test('an unchanged source causes no write', async () => {
  const { saver, writes } = createSaver()
  const session = new Source(1)
  session.unsaved = () => ({ cursors: [], mark: 0 })
  await saver.saveNow(session)
  assert.equal(writes.length, 0)
})

test('a source may end while it is saved', async () => {
  const { saver, writes } = createSaver()
  const group = new Source(9)
  const saving = saver.saveNow(new Source(1, [group]))
  await settled()
  Object.defineProperty(group, 'uid', {
    get: () => {
      throw new Error('a group that has ended has no uid')
    },
  })
  await commitNext(writes)
  await commitNext(writes)
  await saving
})

for (const code of [ERROR_CODES.notLeader, ERROR_CODES.outcomeUnknown])
  test(`a save that fails with ${code.name} is tried again, and does not bring back older cursors`, async () => {
    const { saver, clock, writes } = createSaver()
    const session = new Source(1)
    saver.mark(session)
    await clock.pass(100)
    writes.shift()?.fail(code)
    session.next = 5
    void saver.saveNow(session)
    assert.equal(await commitNext(writes), '1@5')
    await clock.pass(50)
    assert.equal(await commitNext(writes), '1@5')
  })

test('a save survives a metadata outage, and fails if there is still no leader long afterwards', async () => {
  const { saver, clock, writes } = createSaver()
  let isOutage = true
  let hasFailed = false
  saver
    .saveThroughOutage(new Source(1), () => isOutage)
    .catch(() => {
      hasFailed = true
    })
  const refuseFor = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      writes.shift()?.fail(ERROR_CODES.notLeader)
      await settled()
      await clock.pass(1_000)
    }
  }
  await refuseFor(60)
  isOutage = false
  await refuseFor(5)
  assert.equal(hasFailed, false)
  await refuseFor(10)
  assert.equal(hasFailed, true)
})

test('cursors that became stale while their groups were being saved are captured again', async () => {
  const { saver, writes } = createSaver()
  const asked: (number | undefined)[] = []
  const session = Object.assign(new Source(1, [new Source(9)]), {
    beginWrite: (cursors: readonly Cursor[]): boolean => asked.push(cursors[0]?.next) > 1,
  })
  const saved = saver.saveNow(session)
  await settled()
  session.next = 5
  assert.deepEqual([await commitNext(writes), await commitNext(writes), await commitNext(writes)], ['9@0', '9@0', '1@5'])
  await saved
  assert.deepEqual(asked, [0, 5])
})
