<?php
// The wiki's LocalSettings.php. Its caches, sessions and job queue are in the database.

$wgSitename = 'Xenon test wiki';
$wgServer = 'http://' . ($_SERVER['HTTP_HOST'] ?? '127.0.0.1');
$wgScriptPath = '';
$wgSecretKey = str_repeat('0', 64);
wfLoadSkin('MonoBook');
$wgDefaultSkin = 'monobook';

$wgDBtype = 'mysql';
$wgDBserver = getenv('DB_ADDRESS');
$wgDBname = getenv('DB_NAME');
$wgDBuser = getenv('DB_USER');
$wgDBpassword = getenv('DB_PASSWORD');
$wgMainCacheType = CACHE_DB;
$wgJobRunRate = 3;
$wgRunJobsAsync = false;
$wgRateLimits = [];

$wgPingback = false;
$wgUseInstantCommons = false;
$wgEnableEmail = false;
$wgEnableDnsBlacklist = false;

$wgCacheDirectory = getenv('SCRATCH');
$wgTmpDirectory = getenv('SCRATCH');
$wgUploadDirectory = getenv('SCRATCH');
// Deferred updates and jobs fail after the response, so only the log shows their errors.
$wgDBerrorLog = ini_get('error_log');
$wgDebugLogGroups = ['exception' => $wgDBerrorLog, 'fatal' => $wgDBerrorLog];
$wgShowExceptionDetails = true;
