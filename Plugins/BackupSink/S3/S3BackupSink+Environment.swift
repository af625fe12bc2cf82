#if S3
  public import BorealisBackupSink
  import Foundation

  extension S3BackupSink.Options {
    /// Creates options for `s3://BUCKET/PREFIX` from the standard AWS environment variables and configuration files.
    ///
    /// The address can also name the object store: `s3+https://HOST/BUCKET/PREFIX?region=REGION` selects an
    /// S3-compatible server, and `s3+aws://BUCKET/PREFIX?region=REGION` selects Amazon S3. The store and the AWS Region
    /// in the address then take precedence over the environment.
    ///
    /// Credentials come from the same sources as those of the AWS CLI, in the same order: variables, an assumed role,
    /// web identity, SSO, the files in `~/.aws`, `credential_process`, the container, and the EC2 instance. The call
    /// blocks while it runs a program or asks a service for them. A sink renews them before they expire, unless you
    /// change `credentials` or `renewCredentials`.
    ///
    /// - Throws: `.invalid` for a malformed address or setting, `.denied` if no credentials are found, or
    ///   `.unavailable` if the service that issues them cannot be reached.
    public init(address: String, environment: [String: String]) throws(BackupSinkError) {
      let (given, settings) = (try S3Location(address), AWSSettings(environment))
      let location = given.completed(by: settings)
      guard let addressing = S3BackupSink.Addressing(rawValue: location.addressing?.lowercased() ?? "auto") else {
        throw BackupSinkError(.invalid, "", "invalid S3 addressing style; use 'auto', 'path' or 'virtual'")
      }
      let region = location.region ?? "us-east-1"
      let source: AWSCredentialCache.Source = { () throws(BackupSinkError) in
        try AWSCredentialChain(AWSSettings(environment), defaultRegion: region).resolve()
      }
      let lease = try AWSCredentialChain(settings, defaultRegion: region).resolve()
      self.init(
        bucket: location.bucket, prefix: location.prefix, credentials: lease.credentials, region: region,
        endpoint: location.endpoint)
      (certificateAuthorities, isRegionSaved) = (settings.certificateAuthorities, given.region != nil)
      self.addressing = addressing
      renewCredentials = { try? source().credentials }
      renewal = (lease, source)
    }
  }
#endif
