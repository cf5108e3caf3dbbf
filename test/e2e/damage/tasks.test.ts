// Damages the files of a running task.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { assert, suite } from '../../harness.ts'
import { ended, untilJob } from '../federation.ts'
import { prepare } from '../jobs.ts'
import { openPair } from '../pair.ts'
import { fileLike, followFileAdvice, harms } from './advice.ts'
import { tryCases } from './site-rig.ts'

const t = suite('damaged files: tasks')

t('the site trades after damage to the files of a running task', (ctx) => tryCases(ctx, 'tasks'))

t('an array under guests.cores finishes after damage to either of its records', async (ctx) => {
  const options = ['--scheduler', 'embedded', '--cores', '4']
  const { main, peer } = await openPair(ctx, {
    peer: options,
    main: [...options, '--set=guests.cores=1'],
  })
  for (const directory of ['guests', 'tranches']) {
    const work = {
      script: '#!/bin/sh\nsleep 2\n',
      tasks: '1-4',
      options: { place: 'remote' },
    } as const
    const { job } = await peer.client.post<SubmitResponse>('/v1/jobs', (await prepare(work)).note)
    await untilJob(peer, job, ({ tasks }) => tasks.running > 0)
    await main.stop()
    harms.empty(fileLike(main.directory, `embedded/${directory}/*.json`))
    assert.equal(followFileAdvice(String(await main.start().catch(String))), 'rm')
    await main.start()
    const { state, note } = await ended(peer, job)
    assert.equal(state, 'done', note)
  }
})
