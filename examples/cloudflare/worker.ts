export { default, Ensemble } from 'tabkeeper/cloudflare'
