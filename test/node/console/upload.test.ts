// Tests file uploads from a browser to the site: files that the site already has, unreadable files,
// and lost connections.

import { skipping } from '../../../node/console/page/submit/dropped.ts'
import { readAll } from '../../../node/console/page/submit/read-files.ts'
import { withRetry } from '../../../node/console/page/submit/retry.ts'
import { uploadText } from '../../../node/console/page/submit/submit-text.ts'
import { checkUpload, type UploadCheck } from '../../../node/console/page/submit/upload-check.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('file uploads from the console')

t(
  'files that the site already has, and unreadable files, are identified before the upload',
  async () => {
    let opened = 0
    const file = (path: string, text: string) => ({
      path,
      bytes: text.length,
      open: async () => {
        opened++
        return new Blob([text])
      },
    })
    const gone = { path: 'gone', bytes: 9, open: () => Promise.reject(new Error('no')) }
    const files = [file('a', 'there'), file('b', 'there'), file('c', 'new'), file('d', ''), gone]
    let there = ''
    await readAll([files[0]!], (_, read) => {
      if (!(read instanceof Error)) there = read.chunks[0]!.hash
    })
    const told: UploadCheck[] = []
    const unreadable = await checkUpload(files, {
      signal: new AbortController().signal,
      tell: (ahead) => told.push(ahead),
      missing: async (hashes) => hashes.filter((hash) => hash !== there),
    })
    assert.equal(
      [unreadable, told.at(-1)],
      [['gone'], { readBytes: 22, hereBytes: 10, isOver: true }],
    )
    const left = skipping({ files, directories: [], leftOut: [] }, unreadable, 'no')
    assert.equal([left.files.length, left.leftOut], [4, [{ path: 'gone', why: 'no' }]])
    await readAll([{ ...files[0]!, path: 'another name' }], () => {})
    assert.equal(opened, 4, 'each file is read once')
    assert.equal(
      [
        uploadText(4, 13, told.at(-1)!),
        uploadText(1, 10, told.at(-1)!),
        uploadText(2, 44, told[0]!),
      ],
      [
        '4 files, 13 B; 10 B already uploaded',
        '1 file, 10 B, all already uploaded',
        `2 files, 44 B; scanned ${Math.floor((told[0]!.readBytes / 44) * 100)} %`,
      ],
    )
  },
)

t('an upload is retried after a lost connection, but not after a refusal', async () => {
  const waits: number[] = []
  let tries = 0
  const trying = (lasting: number, words: string) =>
    withRetry(
      async () => {
        if (++tries <= lasting) throw new Error(words)
        return tries
      },
      {
        isFinal: (error) => (error as Error).message === 'refused',
        lost: () => {},
        wait: async (milliseconds) => void waits.push(milliseconds),
      },
    )
  assert.equal([await trying(3, 'lost'), waits], [4, [1_000, 2_000, 5_000]])
  tries = 0
  assert.equal(
    [await trying(1, 'refused').catch((error: Error) => error.message), tries],
    ['refused', 1],
  )
  assert.equal(await trying(1_000, 'lost').catch((error: Error) => error.message), 'lost')
})
