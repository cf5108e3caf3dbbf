// Damages the keys and the configuration of a site.

import { suite } from '../../harness.ts'
import { tryCases } from './site-rig.ts'

const t = suite('damaged files: keys')

t('the site trades after damage to its keys and its configuration', (ctx) => tryCases(ctx, 'keys'))
