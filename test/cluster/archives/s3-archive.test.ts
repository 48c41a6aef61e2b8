// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { networkSuite, noise, packStoreSuite } from '../../suite/pack-store.ts'
import { failure, openStore } from '../../unit/storage/open-archives.ts'
import { createBucket, startMinio, startSeaweedfs } from '../sinks/message-servers.ts'

test('an archive in S3', async (context) => {
  const server = await startSeaweedfs(context)
  if (server === undefined) return
  await createBucket(server, 'plant')
  const tableAt = (port: number) => ({
    type: 's3',
    url: `http://127.0.0.1:${port}`,
    bucket: 'plant',
    prefix: 'site=1/mq',
    access_key: 'admin',
    secret_key: 'secret',
  })
  const table = tableAt(server.port)
  await openStore(context, { ...table, prefix: 'site=1/mq2' }).put('of/others', [Buffer.from('x')])
  await packStoreSuite(context, table)
  await networkSuite(context, server.port, tableAt, /^PUT /)

  await context.test('wrong keys, missing permissions and a missing bucket are reported, even during a large upload', async () => {
    const large = [noise(1, 8 * 1024 * 1024)]
    const message = await failure(
      openStore(context, { ...table, secret_key: 'hunter2' }).put('x', large),
      'configInvalid',
      /secret_key does not match/,
    )
    assert.doesNotMatch(message, /hunter2/)
    await failure(openStore(context, { ...table, access_key: 'nobody' }).put('x', large), 'configInvalid', /does not know access_key/)
    await failure(openStore(context, { ...table, access_key: 'writer' }).list(''), 'configInvalid', /needs the permission/)
    await failure(openStore(context, { ...table, bucket: 'none' }).read('x', [{ offset: 0, length: 1 }]), 'configInvalid', /no bucket none/)
  })
})

test('an archive in MinIO', async (context) => {
  const server = await startMinio(context)
  if (server === undefined) return
  const table = { type: 's3', url: `http://127.0.0.1:${server.port}`, bucket: 'plant', access_key: 'admin', secret_key: 'long-secret' }
  await packStoreSuite(context, { ...table, prefix: 'site=1/mq' })

  await context.test('ranges of encrypted objects are readable', async () => {
    for (const settings of [{ encryption: 'sse-s3' }, { encryption: 'sse-kms', kms_key_id: 'test-key' }]) {
      const store = openStore(context, { ...table, ...settings })
      await store.put(settings.encryption, [Buffer.from('confidential')])
      assert.deepEqual(await store.read(settings.encryption, [{ offset: 3, length: 4 }]), [Buffer.from('fide')])
    }
  })
})
