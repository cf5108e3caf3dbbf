// Local API endpoints for the job templates of the web console.

import { clip } from '../../../protocol/base/clip.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { list, optional, record, text } from '../../../protocol/base/shape.ts'
import { sessionOf } from '../../http/caller.ts'
import { atMost, json, noParams, oneOf, query, required } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import {
  changeTemplates,
  namesOfTemplates,
  ownTemplates,
  siteTemplate,
} from '../../users/templates.ts'
import { endpoint } from './endpoint.ts'

export const templateFields = {
  script: text({ bytesMax: limits.scriptBytes }),
  fileName: text({ bytesMax: 128 }),
  args: text({ bytesMax: 65_536 }),
  options: list(record({ name: text({ bytesMax: 40 }), value: text({ bytesMax: 65_536 }) }), {
    max: 1_000,
  }),
}
const nameShape = optional(text({ bytesMax: 100, pattern: /^[^\u0000-\u001f\u007f]+$/ }))

export const templateEndpoints = [
  endpoint(
    'GET /v1/view/templates',
    { socket: 'user', browser: 'user', remote: 'read' },
    noParams,
    async ({ directory }, _, caller) =>
      ok(await namesOfTemplates(directory, sessionOf(caller)?.user ?? '')),
  ),

  endpoint(
    'GET /v1/view/template',
    { socket: 'user', browser: 'user', remote: 'read' },
    query({
      name: required('with a template name', atMost(100)),
      whose: oneOf(['own', 'site'], 'site'),
    }),
    async ({ directory }, { name, whose }, caller) => {
      const found =
        whose === 'site'
          ? await siteTemplate(directory, name)
          : ownTemplates(directory, sessionOf(caller)?.user ?? '').find((one) => one.name === name)
      return found ? ok(found) : refused('not_found', `template ${clip(name, 64)} not found`)
    },
  ),

  /** Saves, renames or deletes one of the user's own templates. */
  endpoint(
    'POST /v1/view/templates',
    { socket: 'none', browser: 'user', remote: 'none' },
    json(
      record({
        was: nameShape,
        name: nameShape,
        template: optional(record(templateFields)),
      }),
      2 * limits.scriptBytes,
    ),
    async ({ directory }, change, { viewer }) => {
      const done = changeTemplates(directory, viewer.user, change)
      return done.ok
        ? ok(await namesOfTemplates(directory, viewer.user))
        : refused('too_large', done.refusal)
    },
  ),
]
