// Damages the files of a running task.

import { suite } from '../../harness.ts'
import { tryCases } from './site-rig.ts'

const t = suite('damaged files: tasks')

t('the site trades after damage to the files of a running task', (ctx) => tryCases(ctx, 'tasks'))
