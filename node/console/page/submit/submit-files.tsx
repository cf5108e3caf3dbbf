// The input files section of the submit form. Dropped or selected files are counted before anything
// is uploaded.

import { useMemo, useRef } from 'preact/hooks'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Icon } from '../shared/icon.tsx'
import { isEmpty, itemsOf, systemFileReason, without, type Dropped, type Item } from './dropped.ts'
import { emptyForm, type Form } from './form-state.ts'
import { fromChosen } from './from-drop.ts'
import { uploadText } from './submit-text.ts'
import type { UploadCheck } from './upload-check.ts'

export function Files({
  form,
  ahead,
  missing,
  take,
  change,
}: {
  form: Form
  ahead: UploadCheck
  /** Inputs that the script requires but that were not added. */
  missing: readonly string[]
  take: (added: Dropped) => Promise<void>
  change: (part: Partial<Form>) => void
}): Rendered {
  const { dropped, again } = form
  const { gone, lost } = isEmpty(dropped) ? form : emptyForm
  const [files, directory] = [useRef<HTMLInputElement>(null), useRef<HTMLInputElement>(null)]
  const chosen = (event: Event): void => {
    const input = event.target as HTMLInputElement
    void take(fromChosen(input.files ?? [])).then(() => (input.value = ''))
  }
  const items = useMemo(() => itemsOf(dropped), [dropped])
  return (
    <div class="drop">
      <p class="drop-prompt">
        <Icon name="upload" /> Drop a script, a project folder or data files here, or choose{' '}
        <button type="button" class="link" onClick={() => files.current!.click()}>
          files
        </button>{' '}
        or{' '}
        <button type="button" class="link" onClick={() => directory.current!.click()}>
          a folder
        </button>
        .
      </p>
      <input type="file" multiple hidden ref={files} onChange={chosen} />
      <input type="file" webkitdirectory hidden ref={directory} onChange={chosen} />
      {gone && (
        <p class="refusal">
          The site cannot reuse the inputs of {gone.job.slice(0, 4)} ({formatBytes(gone.sizeBytes)}
          ): add them here, or{' '}
          <button type="button" class="link" onClick={() => change({ gone: undefined })}>
            submit without them
          </button>
          .
        </p>
      )}
      {lost && (
        <p class="refusal">
          Browsers do not keep files across a reload. Add {plain(lost.join(', '))} again, or{' '}
          <button type="button" class="link" onClick={() => change({ lost: undefined })}>
            submit without them
          </button>
          .
        </p>
      )}
      {missing.map((path) => (
        <p class="refusal" key={path}>
          The script requires {plain(path)} as an input: add it here.
        </p>
      ))}
      {(items.length > 0 || again) && (
        <ul class="items">
          {again && (
            <li>
              <b>Inputs of {again.job.slice(0, 4)}</b>{' '}
              <span class="note">
                {plural(again.files, 'file')}, {formatBytes(again.sizeBytes)}, already uploaded
                {again.hasData && ', and its other inputs listed below'}
              </span>{' '}
              <button type="button" class="link" onClick={() => change({ again: undefined })}>
                Remove<span class="unseen"> the inputs of {again.job.slice(0, 4)}</span>
              </button>
              {again.files > 0 && <EarlierFiles files={again.files} paths={again.paths ?? []} />}
            </li>
          )}
          {items.map((item) => (
            <li key={item.name}>
              <b>
                {plain(item.name)}
                {item.isDirectory && '/'}
              </b>{' '}
              <span class="note">{sizeOf(item)}</span>{' '}
              <button
                type="button"
                class="link"
                onClick={() => change({ dropped: without(dropped, item.name) })}
              >
                Remove<span class="unseen"> {plain(item.name)}</span>
              </button>
            </li>
          ))}
        </ul>
      )}
      {items.length + dropped.leftOut.length > 0 && (
        <UploadSummary dropped={dropped} ahead={ahead} />
      )}
    </div>
  )
}

function EarlierFiles({ files, paths }: { files: number; paths: readonly string[] }): Rendered {
  return (
    <>
      <p class="note">A file that you add replaces the earlier file with the same path.</p>
      <details>
        <summary>Earlier files</summary>
        <ul class="items">
          {paths.map((path) => (
            <li key={path}>{plain(path)}</li>
          ))}
          {files > paths.length && (
            <li class="note">and {plural(files - paths.length, 'other')}</li>
          )}
        </ul>
      </details>
    </>
  )
}

const namesMax = 100

/** Summarizes the upload, and lists skipped and empty files. */
function UploadSummary({ dropped, ahead }: { dropped: Dropped; ahead: UploadCheck }): Rendered {
  const summary = useMemo(() => {
    const { files, leftOut } = dropped
    const isSystem = ({ why }: { why: string }): boolean => why === systemFileReason
    return {
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      empty: files.filter(({ bytes }) => bytes === 0).map(({ path }) => ({ path, why: '' })),
      system: leftOut.filter(isSystem),
      missed: leftOut.filter((one) => !isSystem(one)),
    }
  }, [dropped])
  const { bytes, empty, system, missed } = summary
  const list = (title: string, all: Dropped['leftOut'], style = ''): Rendered | false =>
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
      <p role="status">{uploadText(dropped.files.length, bytes, ahead)}</p>
      {list(`${plural(missed.length, 'file')} cannot be uploaded`, missed, 'refusal')}
      {list(`${plural(empty.length, 'file')} ${empty.length === 1 ? 'is' : 'are'} empty`, empty)}
      {list(`${plural(system.length, 'system file')} skipped`, system)}
      {dropped.files.some(({ path }) => path.includes('/')) && (
        <p class="note">Symbolic links in a folder are skipped: browsers do not expose them.</p>
      )}
    </>
  )
}

function sizeOf({ isDirectory, files, bytes }: Item): string {
  return isDirectory ? `${plural(files, 'file')}, ${formatBytes(bytes)}` : formatBytes(bytes)
}
