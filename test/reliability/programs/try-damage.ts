// Opens damaged directories one at a time in a separate process, because LevelDB aborts the process
// on some kinds of table damage. Reads one line of JSON for each directory, and writes one.

import { createInterface } from 'node:readline'
import { StoreError } from '../../../node/store/store-error.ts'
import { goesOnFrom } from '../histories.ts'
import { openWriter, type Told, type Writer } from '../writer.ts'

export interface Attempt {
  readonly directory: string
  readonly scratch: string
  readonly told: readonly Told[]
}

export type Outcome =
  | { readonly kind: 'closed' | 'unreadable'; readonly code: string; readonly message: string }
  | { readonly kind: 'continued'; readonly size: number }
  | { readonly kind: 'failed'; readonly message: string }

async function attempt({ directory, scratch, told }: Attempt): Promise<Outcome> {
  let writer: Writer | undefined
  try {
    writer = await openWriter(directory)
    return { kind: 'continued', size: await goesOnFrom(writer, told, scratch) }
  } catch (error) {
    if (!(error instanceof StoreError)) return { kind: 'failed', message: String(error) }
    const { code, message } = error
    return { kind: writer ? 'unreadable' : 'closed', code, message }
  } finally {
    await writer?.close()
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const outcome = await attempt(JSON.parse(line) as Attempt)
  process.stdout.write(`${JSON.stringify(outcome)}\n`)
}
