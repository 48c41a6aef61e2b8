// SPDX-License-Identifier: Apache-2.0
// The server-side encryption settings that S3 archives and the S3 sink share.
import type { Conflict } from './config/config-error.ts'

export const ENCRYPTION_MODES = ['sse-s3', 'sse-kms'] as const

export const KMS_KEY_ID = { pattern: /^[\w:/.@=+-]{1,2048}$/, expected: 'the id, alias or ARN of a KMS key' }

export interface S3Encryption {
  /** Undefined for the bucket's default. */
  readonly encryption?: (typeof ENCRYPTION_MODES)[number] | undefined
  readonly kmsKeyId?: string | undefined
  readonly bucketKey?: boolean | undefined
}

/** A server repeats this header in its response if it has encrypted the object. */
export const ENCRYPTION_HEADER = 'x-amz-server-side-encryption'

export function checkS3Encryption({ encryption, kmsKeyId, bucketKey }: S3Encryption): readonly Conflict[] {
  if (encryption === 'sse-kms') return []
  return Object.entries({ kms_key_id: kmsKeyId, bucket_key: bucketKey }).flatMap(([path, value]) =>
    value === undefined ? [] : { path, expected: 'encryption = "sse-kms" as well' },
  )
}

/** For uploads only: S3 rejects a read that has them. */
export const encryptionHeaders = ({ encryption, kmsKeyId, bucketKey }: S3Encryption): Readonly<Record<string, string>> => ({
  ...(encryption !== undefined && { [ENCRYPTION_HEADER]: encryption === 'sse-s3' ? 'AES256' : 'aws:kms' }),
  ...(kmsKeyId !== undefined && { [`${ENCRYPTION_HEADER}-aws-kms-key-id`]: kmsKeyId }),
  ...(bucketKey !== undefined && { [`${ENCRYPTION_HEADER}-bucket-key-enabled`]: String(bucketKey) }),
})
