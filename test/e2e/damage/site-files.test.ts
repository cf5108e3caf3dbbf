// Damages the files of a site that are neither its database nor its keys.

import { matchesGlob } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { gridnode } from '../command.ts'
import { siteCases, withoutCase } from './site-cases.ts'
import { tryCases } from './site-rig.ts'

const t = suite('damaged files of a site')

t('the site trades after damage to its other files', (ctx) => tryCases(ctx, 'other'))

t('every entry of the data directory in the help has a case, or a reason for none', async () => {
  const { out } = await gridnode('help', 'files')
  const entries = out
    .slice(out.indexOf('The data directory contains'))
    .matchAll(/^  ([^\s,]+(?:, [^\s,]+)*)/gm)
  const tops = [...Object.keys(siteCases), ...Object.keys(withoutCase)].map(
    (one) => one.split('/')[0]!,
  )
  const others = [...entries]
    .flatMap(([, names]) => names!.split(', '))
    .map((name) => name.replace(/\/$/, '').replace(/\bN\b/, '1'))
    .filter((name) => name !== '...' && !tops.some((top) => matchesGlob(name, top)))
  assert.equal(others, [])
})
