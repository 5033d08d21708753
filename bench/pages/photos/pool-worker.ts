import workerpool from 'workerpool'
import { convert } from './convert.ts'

workerpool.worker({ convert })
