// The files that go along with a job: dropped or chosen, counted before anything is sent.

import { useMemo, useRef } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { itemsOf, ofTheSystem, without, type Dropped, type Item } from './dropped.ts'
import { fromChosen } from './from-drop.ts'
import { aheadText } from './submit-text.ts'
import type { Ahead } from './upload-check.ts'

export interface Kept {
  readonly job: string
  readonly files: number
  readonly sizeBytes: number
}

/** The site has them no longer. */
export interface Gone {
  readonly job: string
  readonly sizeBytes: number
}

export function Files({
  dropped,
  ahead,
  again,
  gone,
  missing,
  take,
  change,
}: {
  dropped: Dropped
  ahead: Ahead
  again: Kept | undefined
  gone: Gone | undefined
  /** What the script wants to bring along. */
  missing: readonly string[]
  take: (came: Dropped) => Promise<void>
  change: (part: { dropped?: Dropped; again?: undefined; gone?: undefined }) => void
}): Shown {
  const [files, folder] = [useRef<HTMLInputElement>(null), useRef<HTMLInputElement>(null)]
  const chosen = (event: Event): void => {
    const input = event.target as HTMLInputElement
    void take(fromChosen(input.files ?? [])).then(() => (input.value = ''))
  }
  const items = useMemo(() => itemsOf(dropped), [dropped])
  return (
    <div class="drop">
      <p>
        Files that go along: drop them here, or choose{' '}
        <button type="button" class="link" onClick={() => files.current!.click()}>
          files
        </button>{' '}
        or{' '}
        <button type="button" class="link" onClick={() => folder.current!.click()}>
          a folder
        </button>
        .
      </p>
      <input type="file" multiple hidden ref={files} onChange={chosen} />
      <input type="file" webkitdirectory hidden ref={folder} onChange={chosen} />
      {gone && (
        <p class="refusal">
          The site no longer has the inputs of {gone.job.slice(0, 4)} ({formatBytes(gone.sizeBytes)}
          ): add them here, or{' '}
          <button type="button" class="link" onClick={() => change({ gone: undefined })}>
            hand in without them
          </button>
          .
        </p>
      )}
      {missing.map((path) => (
        <p class="refusal" key={path}>
          The script brings {plain(path)} along: add it here.
        </p>
      ))}
      {(items.length > 0 || again) && (
        <ul class="items">
          {again && (
            <li>
              <b>inputs of {again.job.slice(0, 4)}</b>{' '}
              <span class="note">
                {plural(again.files, 'file')}, {formatBytes(again.sizeBytes)}, still here
              </span>{' '}
              <button type="button" class="link" onClick={() => change({ again: undefined })}>
                leave out<span class="unseen"> the inputs of {again.job.slice(0, 4)}</span>
              </button>
            </li>
          )}
          {items.map((item) => (
            <li key={item.name}>
              <b>
                {plain(item.name)}
                {item.isFolder && '/'}
              </b>{' '}
              <span class="note">{sizeOf(item)}</span>{' '}
              <button
                type="button"
                class="link"
                onClick={() => change({ dropped: without(dropped, item.name) })}
              >
                leave out<span class="unseen"> {plain(item.name)}</span>
              </button>
            </li>
          ))}
        </ul>
      )}
      {items.length + dropped.leftOut.length > 0 && <Told dropped={dropped} ahead={ahead} />}
    </div>
  )
}

const namesMax = 100

/** What will be sent, and what is not as one may think. */
function Told({ dropped, ahead }: { dropped: Dropped; ahead: Ahead }): Shown {
  const told = useMemo(() => {
    const { files, leftOut } = dropped
    const isSystem = ({ why }: { why: string }): boolean => why === ofTheSystem
    return {
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      empty: files.filter(({ bytes }) => bytes === 0).map(({ path }) => ({ path, why: '' })),
      system: leftOut.filter(isSystem),
      missed: leftOut.filter((one) => !isSystem(one)),
    }
  }, [dropped])
  const { bytes, empty, system, missed } = told
  const list = (title: string, all: Dropped['leftOut'], style = ''): Shown | false =>
    all.length > 0 && (
      <details>
        <summary class={style}>{title}</summary>
        <ul class="items">
          {all.slice(0, namesMax).map(({ path, why }) => (
            <li key={path}>
              {plain(path)} <span class="note">{why}</span>
            </li>
          ))}
          {all.length > namesMax && (
            <li class="note">and {plural(all.length - namesMax, 'other')}</li>
          )}
        </ul>
      </details>
    )
  return (
    <>
      <p role="status">{aheadText(dropped.files.length, bytes, ahead)}</p>
      {list(`${plural(missed.length, 'file')} cannot come along`, missed, 'refusal')}
      {list(`${plural(empty.length, 'file')} ${empty.length === 1 ? 'is' : 'are'} empty`, empty)}
      {list(`${plural(system.length, 'file')} of the system left out`, system)}
      {dropped.files.some(({ path }) => path.includes('/')) && (
        <p class="note">Links in a folder stay here: browsers do not show them to pages.</p>
      )}
    </>
  )
}

function sizeOf({ isFolder, files, bytes }: Item): string {
  return isFolder ? `${plural(files, 'file')}, ${formatBytes(bytes)}` : formatBytes(bytes)
}
