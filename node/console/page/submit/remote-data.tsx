// The fields of the submit form for a container image, URLs and data sets. The daemon contacts the
// servers that they name, so a field takes effect when the user leaves it, not at every keystroke.

import { useLayoutEffect, useRef } from 'preact/hooks'
import type { DraftData, DraftResponse } from '../../../../protocol/api/drafts.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { Typed } from '../shared/components.tsx'
import { Field } from '../shared/controls.tsx'
import { plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import type { Form } from './form-state.ts'

const offersRefreshMs = 60_000

export function RemoteData({
  options,
  draft,
  change,
}: {
  options: Form['options']
  draft: DraftResponse | undefined
  change: (part: Partial<Form>) => void
}): Rendered {
  const datasets = datasetsOf(useResponse('GET /v1/offers', { everyMs: offersRefreshMs }).value)
  const lines = linesOf(options['in'] ?? '')
  const [ticked, typed] = [true, false].map((is) =>
    lines.filter((one) => datasets.has(one) === is),
  ) as [string[], string[]]
  const setInputs = (all: readonly string[]): void =>
    change({ options: { ...options, in: all.join('\n') } })
  const urls = useRef<HTMLTextAreaElement>(null)
  useLayoutEffect(() => {
    urls.current!.value = typed.join('\n')
  }, [typed.join('\n')])
  const errorOf = (option: string): string => plain(draft?.wrong[option] ?? '')
  return (
    <>
      <div class="remote-data">
        <Field
          label="Container image"
          hint="A public image. Example: rocker/r-ver:4.4"
          error={errorOf('image')}
        >
          <Typed
            name="image"
            spellcheck={false}
            value={(options['image'] ?? '').replace(/^docker:\/\//, '')}
            onChange={(event) =>
              change({ options: { ...options, image: imageOption(event.currentTarget.value) } })
            }
          />
        </Field>
        <Field
          label="Input URLs, one per line"
          hint="The site that runs the job downloads them into its working directory."
          error={errorOf('in')}
        >
          <textarea
            ref={urls}
            name="in"
            rows={2}
            spellcheck={false}
            onChange={(event) => setInputs([...linesOf(event.currentTarget.value), ...ticked])}
          />
        </Field>
        <fieldset class="datasets">
          <legend>Data sets</legend>
          {datasets.size === 0 && <span class="note">No site offers a data set.</span>}
          {[...datasets].map(([line, sites]) => (
            <label key={line}>
              <input
                type="checkbox"
                checked={ticked.includes(line)}
                onChange={() =>
                  setInputs(
                    ticked.includes(line) ? lines.filter((one) => one !== line) : [...lines, line],
                  )
                }
              />{' '}
              {line.slice('data:'.length)}{' '}
              <span class="note">
                at {plain(sites.slice(0, 3).join(', '))}
                {sites.length > 3 && ` and ${plural(sites.length - 3, 'other site')}`}
              </span>
            </label>
          ))}
        </fieldset>
      </div>
      {draft?.data && <Resolved data={draft.data} />}
    </>
  )
}

function Resolved({ data: { image, inputs, total } }: { data: DraftData }): Rendered {
  const details = (...parts: readonly (string | false | undefined)[]): Rendered => (
    <span class="note">{plain(parts.filter(Boolean).join(', '))}</span>
  )
  return (
    <>
      <h3>Image and remote inputs of this job</h3>
      <ul class="items resolved">
        {image && (
          <li>
            <b>{plain(image.name)}</b>{' '}
            {details(
              'image',
              image.sizeBytes > 0 && formatBytes(image.sizeBytes),
              image.digest && `sha256:${image.digest.slice(0, 12)}`,
            )}
          </li>
        )}
        {inputs.map(({ path, source, sizeBytes }, at) => (
          <li key={at}>
            <b>{plain(path)}</b>{' '}
            {details(sizeBytes !== undefined && formatBytes(sizeBytes), `from ${source}`)}
          </li>
        ))}
        {total > inputs.length && (
          <li class="note">and {plural(total - inputs.length, 'other')}</li>
        )}
      </ul>
    </>
  )
}

const linesOf = (text: string): string[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean)

/** A name without a scheme is a registry image, as for `docker pull`. */
function imageOption(typed: string): string {
  const text = typed.trim()
  return text === '' || /^data:|:\/\//.test(text) ? text : `docker://${text}`
}

/** Returns the sites that offer each data set, by its value for the option `in`. */
function datasetsOf(offers: readonly OfferRow[] = []): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, string[]>()
  for (const { site, data } of offers) {
    for (const { name, version } of data?.datasets ?? []) {
      const line = `data:${name}`
      found.set(line, [...(found.get(line) ?? []), version ? `${site} (version ${version})` : site])
    }
  }
  return new Map([...found].toSorted(([a], [b]) => (a < b ? -1 : 1)))
}
