// SPDX-License-Identifier: Apache-2.0
export type { ArchivePorts } from './backend.ts'
export { type ArchiveDescription, ConfiguredArchives } from './configured-archives.ts'
export { guardArchives } from './guarded-archives.ts'
export { patientArchives } from './patient-archives.ts'
export { Bucket, type BucketAddress } from './s3/bucket.ts'
