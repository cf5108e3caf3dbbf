// Uploads outputs of a TES task to S3 or WebDAV with the user's credentials. `--out-to` cannot do
// this, because each output has its own URL, and some may be local.

import { createReadStream } from 'node:fs'
import { openHttpClient } from '../../node/data/client.ts'
import type { HttpClient } from '../../node/data/interface.ts'
import {
  s3SettingsOf,
  withProgramKey,
  type S3Settings,
} from '../../node/data/logins/s3-settings.ts'
import * as s3 from '../../node/data/s3.ts'
import type { Connection } from '../../node/data/small-response.ts'
import { operationOf, uploadFile } from '../../node/data/upload.ts'
import { inParallel } from '../../node/system/parallel.ts'
import { isS3Url } from '../../protocol/scripts/options/data-options.ts'
import type { Terminal } from '../base/terminal.ts'

interface LocalFile {
  readonly path: string
  readonly sizeBytes: number
  readonly url: string
}

const concurrentFiles = 4

/** Checks the buckets of the outputs, so that a task does not run in vain. @throws DataError */
export async function checkBuckets(
  terminal: Terminal,
  urls: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const client = openHttpClient({ environment: terminal.env })
  try {
    for (const [url] of Map.groupBy(urls, (one) => s3.parseS3Url(one).bucket).values()) {
      await bucketSettings({ client, signal }, terminal, url!)
    }
  } finally {
    client.close()
  }
}

/** Uploads the files of one output, which are all at the same server. @throws DataError */
export async function uploadOutputs(
  terminal: Terminal,
  files: readonly LocalFile[],
  signal: AbortSignal,
): Promise<void> {
  const first = files[0]?.url ?? ''
  const plain = openHttpClient({ environment: terminal.env })
  try {
    const settings = isS3Url(first)
      ? await bucketSettings({ client: plain, signal }, terminal, first)
      : undefined
    const client: HttpClient = {
      request: (request) => plain.request({ ...request, certificates: settings?.certificates }),
      close: () => plain.close(),
    }
    await inParallel(files, concurrentFiles, async ({ path, sizeBytes, url: given }) => {
      const url = settings ? s3.s3HttpUrl(settings, s3.parseS3Url(given)) : given
      const secret = settings && s3.s3Secret(settings, url, 's3')
      await uploadFile({
        client,
        origin: new URL(url).origin,
        sizeBytes,
        signal,
        read: ({ offset, sizeBytes: length }) =>
          createReadStream(path, { start: offset, end: offset + Math.max(0, length - 1) }),
        ticketFor: (operation) => async () => ({
          url: secret
            ? s3.presign(secret, { ...operationOf(operation)!, url }, terminal.nowEpochMs())
            : url,
          headers: {},
        }),
      })
    })
  } finally {
    plain.close()
  }
}

/** Returns the user's settings, with the region of the bucket. */
async function bucketSettings(
  connection: Connection,
  { env }: Terminal,
  url: string,
): Promise<S3Settings> {
  const settings = await withProgramKey(s3SettingsOf(env), env)
  const { certificates } = settings
  try {
    await s3.checkS3Bucket({ ...connection, settings, certificates }, s3.parseS3Url(url))
    return settings
  } catch (error) {
    if (error instanceof s3.WrongRegion) return { ...settings, region: error.region }
    throw error
  }
}
